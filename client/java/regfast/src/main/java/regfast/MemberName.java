// SPDX-License-Identifier: MIT
package regfast;

import java.util.HexFormat;
import regfast.internal.Names;
import regfast.internal.lease.LeasedRegistration;

/**
 * Names the member for which a request is meant. Another process may have got the address of a
 * member that is dead, but still listed. Our clients send the name, and our filters check it.
 */
public final class MemberName {
    /**
     * The HTTP header, and the key in gRPC's metadata. If it is repeated, its last value counts.
     */
    public static final String HEADER = "Regfast-Member";

    private static final HexFormat HEX = HexFormat.of().withUpperCase();

    private MemberName() {}

    /**
     * Returns GROUP/ID. In both parts, each byte other than ASCII letters, digits and {@code -._~}
     * is percent-encoded in upper case.
     */
    public static String of(String group, String id) {
        return escape(group) + "/" + escape(id);
    }

    /** Returns the name of a member in this process. */
    public static String of(Registration member) {
        return of(member.service().group(), member.service().id());
    }

    /**
     * Returns whether a request may be served here. That is so if it has no name, the receiver's
     * own name, or that of any open registration of this process.
     *
     * @param name the value of the request's header, or null
     */
    public static boolean isAccepted(String name, String ownName) {
        if (name == null || name.isEmpty() || name.equals(ownName)) {
            return true;
        }
        return LeasedRegistration.isOpen(name);
    }

    private static String escape(String part) {
        StringBuilder escaped = new StringBuilder();
        for (byte value : Names.bytes(part)) {
            if (value > 0 && (Character.isLetterOrDigit(value) || "-._~".indexOf(value) >= 0)) {
                escaped.append((char) value);
            } else {
                escaped.append('%').append(HEX.toHexDigits(value));
            }
        }
        return escaped.toString();
    }
}
