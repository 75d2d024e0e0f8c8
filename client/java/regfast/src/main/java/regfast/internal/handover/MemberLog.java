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
        Threads.LOG.log(
                level, service.id() + " in the group " + service.group() + ": " + text, error);
    }
}
