// SPDX-License-Identifier: MIT
package regfast.internal.wire;

/** The operations of the protocol that this library uses. */
public final class Op {
    public static final int CONNECTION_ERROR = 0;
    public static final int MATCH = 1;
    public static final int MATCH_MANY = 2;
    public static final int OWNERS = 3;
    public static final int GROUPS = 5;
    public static final int PING = 7;
    public static final int WATCH = 8;
    public static final int REGISTER = 9;
    public static final int DEREGISTER = 10;
    public static final int AUTH = 11;
    public static final int REGISTRIES = 13;
    public static final int DEREGISTER_CRASHED = 14;
    public static final int MATCH_WITH = 15;
    public static final int OWNERS_ACROSS_ZONES = 16;

    private Op() {}
}
