// SPDX-License-Identifier: MIT
package regfast.internal.net;

import regfast.ClusterState;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Errors;

/**
 * The result of trying one registry.
 *
 * @param connection null if there is none
 * @param value null after an error
 * @param state UNAVAILABLE unless the registry has answered. NOT_FOUND is an answer too.
 * @param error null, a RegfastException with the registry's reason, or any other if it gave none
 */
public record Outcome<T>(
        Target target, Connection connection, T value, ClusterState state, Throwable error) {

    public static final int NO_REPLY = 0;
    private static final int NO_ANSWER = 1;
    private static final int REFUSAL = 2;
    public static final int ANSWER = 3;

    public static <T> Outcome<T> of(Connection connection, T value, ClusterState state) {
        return new Outcome<>(connection.target(), connection, value, state, null);
    }

    public static <T> Outcome<T> failed(Target target, Connection connection, Throwable error) {
        return new Outcome<>(target, connection, null, ClusterState.UNAVAILABLE, error);
    }

    /** Orders outcomes. Among errors, those that say what is wrong are the better ones. */
    public int rank() {
        if (error == null || state != ClusterState.UNAVAILABLE) {
            return switch (state) {
                case UNAVAILABLE -> ANSWER;
                case STALE -> ANSWER + 1;
                case ALONE -> ANSWER + 2;
                case CURRENT -> ANSWER + 3;
            };
        }
        if (Errors.isRefusal(error) || Errors.is(error, Code.LIMIT)) {
            return REFUSAL;
        }
        return error instanceof RegfastException ? NO_ANSWER : NO_REPLY;
    }

    /** Returns the error for the user, with the address of the registry, or null. */
    public RegfastException failure(Credentials credentials) {
        if (error == null) {
            return null;
        }
        Code code = error instanceof RegfastException known ? known.code() : Code.UNAVAILABLE;
        String reason = error.getMessage() != null ? error.getMessage() : "no reply in time";
        if (Errors.isRefusal(error) && code != Code.INVALID) {
            reason += credentials.problems();
        }
        return new RegfastException(code, reason + " (registry " + target.address() + ")", error);
    }
}
