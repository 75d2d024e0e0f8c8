// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.lang.System.Logger.Level.ERROR;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import regfast.RegfastException;
import regfast.RegfastException.Code;

/** Classifies, converts and survives errors. */
public final class Errors {
    private static final Duration PAUSE_AFTER_ERROR = Duration.ofMillis(100);

    /** One round of a loop that must go on. */
    public interface Round {
        /** Returns whether another round follows. */
        boolean run() throws InterruptedException;
    }

    private Errors() {}

    /** Accepts null. */
    public static boolean is(Throwable error, Code code) {
        return error instanceof RegfastException known && known.code() == code;
    }

    /** Returns whether an error comes from the configuration, and not from an outage. */
    public static boolean isRefusal(Throwable error) {
        return is(error, Code.UNAUTHENTICATED)
                || is(error, Code.DENIED)
                || is(error, Code.TLS)
                || is(error, Code.INVALID);
    }

    public static RegfastException closed(String what) {
        return new RegfastException(Code.CLOSED, "the " + what + " is closed");
    }

    public static RegfastException keyTooLong(byte[] key) {
        return new RegfastException(
                Code.INVALID,
                "a key of %d bytes cannot be handed over; use at most %d"
                        .formatted(key.length, Checks.MAX_KEY_SIZE));
    }

    /** Returns the error with which a future has failed, given what a dependent stage sees. */
    public static Throwable unwrap(Throwable error) {
        return error instanceof CompletionException ? error.getCause() : error;
    }

    /** Waits for a future of this library, and throws its error with the caller's stack trace. */
    public static <T> T await(CompletableFuture<T> future) {
        try {
            return future.get();
        } catch (InterruptedException e) {
            future.cancel(false);
            Thread.currentThread().interrupt();
            throw new RegfastException(Code.UNAVAILABLE, "the wait was interrupted", e);
        } catch (ExecutionException e) {
            if (e.getCause() instanceof RegfastException known) {
                throw new RegfastException(known.code(), known.getMessage(), known);
            }
            throw new CompletionException(e.getCause());
        }
    }

    /**
     * Runs rounds until the last one, or an interrupt. It goes on after any error, because the
     * application may recover from an OutOfMemoryError, and must then still have its lease.
     */
    public static void repeat(Round round) {
        try {
            while (runOnce(round)) {
                if (Thread.interrupted()) {
                    throw new InterruptedException();
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static boolean runOnce(Round round) throws InterruptedException {
        try {
            return round.run();
        } catch (RuntimeException | Error e) {
            Thread.sleep(PAUSE_AFTER_ERROR);
            log(e);
            return true;
        }
    }

    /** Logs an error, and never throws. It takes no text, because even a literal needs memory. */
    static void log(Throwable error) {
        try {
            Threads.LOG.log(ERROR, "a thread of regfast goes on after an error", error);
        } catch (RuntimeException | Error stillFailing) {
            // Logging needs memory too.
        }
    }

    /** Returns at most 255 bytes of valid UTF-8, with spaces for control characters. */
    public static String cleanText(String text) {
        ByteBuffer out = ByteBuffer.allocate(Checks.MAX_NAME_SIZE);
        UTF_8.newEncoder()
                .onMalformedInput(CodingErrorAction.IGNORE)
                .encode(CharBuffer.wrap(text), out, true);
        return new String(out.array(), 0, out.position(), UTF_8)
                .replaceAll("\\p{Cc}+", " ")
                .strip();
    }
}
