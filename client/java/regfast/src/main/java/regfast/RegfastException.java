// SPDX-License-Identifier: MIT
package regfast;

import java.util.Objects;

/** A failure of this library. The message may change between releases, so test {@link #code}. */
public final class RegfastException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** The kinds of failure. A later release may add more. */
    public enum Code {
        /** The group does not exist, or its ring is empty. */
        NOT_FOUND,
        /** No registry is reachable and synchronized, or none has answered in time. */
        UNAVAILABLE,
        /** A value was refused as invalid, or a registry does not support the request. */
        INVALID,
        /** A limit or a quota was reached. */
        LIMIT,
        /** The token is missing, unknown or revoked. */
        UNAUTHENTICATED,
        /** The token lacks a grant, or the registry requires TLS or allows no leases. */
        DENIED,
        /** The registry has no valid certificate, or the token needs TLS. */
        TLS,
        /** Another process has the member's id. The registration waits for it. */
        STANDBY,
        /**
         * No registry has renewed the lease for a whole TTL. The member may still have its keys, as
         * when all registries are down. Only a {@link Tracker} says which keys it has lost.
         */
        LEASE_LOST,
        /** Someone has deleted the member, which ends its registration. */
        DELETED,
        /** A request was ended because its member has failed. The member may have executed it. */
        MEMBER_FAILED,
        /** Another member should serve the key. */
        MISDIRECTED,
        /** A request was ended because its key is moving to another member. */
        KEY_MOVED,
        /** The object or its client has been closed. */
        CLOSED,
        /** An exclusive member has not received its keys yet, or has left. */
        NOT_READY,
        /** An exclusive member has left, and no other member has taken some of its keys. */
        STATE_LOST
    }

    /** The kind of this failure. */
    private final Code code;

    /** Creates an exception without a cause. */
    public RegfastException(Code code, String message) {
        this(code, message, null);
    }

    /** Creates an exception with a cause, which may be null. */
    public RegfastException(Code code, String message, Throwable cause) {
        super(message, cause);
        this.code = Objects.requireNonNull(code, "code");
    }

    /** Returns the kind of this failure. */
    public Code code() {
        return code;
    }
}
