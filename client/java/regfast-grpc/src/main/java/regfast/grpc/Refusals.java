// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.util.regex.Pattern;
import regfast.RegfastException;

/** The marks by which a client tells a refusal from the error of a handler that has run. */
final class Refusals {
    /**
     * Has the member's name in a refusal, so that one which a handler passes on from another member
     * does not count.
     */
    static final Metadata.Key<String> TRAILER =
            Metadata.Key.of("regfast-refused", Metadata.ASCII_STRING_MARSHALLER);

    /** Matches the refusals of release 0.7.0, in Go and in Java, which have no trailer. */
    private static final Pattern UNMARKED =
            Pattern.compile(
                    "regfast: (misdirected request: |closed$|the member was deleted |"
                            + "not found: group \".*\" has no member |the header regfast-member )|"
                            + "the key belongs to '|this member does not hold the key|"
                            + "too many calls wait for keys|the (registration|watch) is closed$|"
                            + "group '.*' has no member in its ring");

    /** A handler may pass a status on without its trailers, so the text must not match UNMARKED. */
    private static final String PREFIX = "the member refuses the call: ";

    private Refusals() {}

    /**
     * Returns the refusal of the member with this name. A call with an invalid key is not repeated.
     */
    static StatusRuntimeException of(String name, RegfastException reason) {
        var trailers = new Metadata();
        if (reason.code() == RegfastException.Code.INVALID) {
            return Status.INVALID_ARGUMENT
                    .withDescription(reason.getMessage())
                    .asRuntimeException(trailers);
        }
        trailers.put(TRAILER, name);
        String prefix = reason.code() == RegfastException.Code.KEY_MOVED ? "" : PREFIX;
        return Status.UNAVAILABLE
                .withDescription(prefix + reason.getMessage())
                .asRuntimeException(trailers);
    }

    /** Keeps a client from judging a handler's error by its text. */
    static void markExecuted(Metadata trailers) {
        if (!trailers.containsKey(TRAILER)) {
            trailers.put(TRAILER, "no");
        }
    }

    /** Returns whether the member with this name has refused a call. */
    static boolean isRefusal(String name, Status status, Metadata trailers) {
        return name.equals(trailers.get(TRAILER)) || isUnmarked(status, trailers);
    }

    /** Makes the end of a call safe for a handler to pass on, and returns its status. */
    static Status unmark(Status status, Metadata trailers) {
        boolean isUnmarked = isUnmarked(status, trailers);
        trailers.discardAll(TRAILER);
        return isUnmarked ? status.withDescription(PREFIX + status.getDescription()) : status;
    }

    private static boolean isUnmarked(Status status, Metadata trailers) {
        return status.getCode() == Status.Code.UNAVAILABLE
                && !trailers.containsKey(TRAILER)
                && status.getDescription() != null
                && UNMARKED.matcher(status.getDescription()).lookingAt();
    }
}
