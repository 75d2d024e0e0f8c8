// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import java.lang.System.Logger.Level;
import regfast.Service;
import regfast.internal.Threads;

/** Writes log lines that name their member. */
public record MemberLog(Service service) {
    public void log(Level level, String text) {
        log(level, text, null);
    }

    public void log(Level level, String text, Throwable error) {
        Threads.LOG.log(level, line(text), error);
    }

    /**
     * Warns, and also writes to standard error while the JVM shuts down, because java.util.logging
     * has closed its handlers by then.
     */
    public void warnEvenAtExit(String text) {
        if (isJvmShuttingDown()) {
            System.err.println("regfast: " + line(text));
        }
        log(Level.WARNING, text);
    }

    private String line(String text) {
        return service.id() + " in the group " + service.group() + ": " + text;
    }

    /** The JVM has no query for this, but refuses to change its hooks during a shutdown. */
    private static boolean isJvmShuttingDown() {
        try {
            Runtime.getRuntime().removeShutdownHook(new Thread());
            return false;
        } catch (IllegalStateException shuttingDown) {
            return true;
        }
    }
}
