// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static java.nio.charset.StandardCharsets.UTF_8;

import regfast.internal.Names;

/**
 * Keeps keys from moving, or the member from joining.
 *
 * @param cause null for a loss, and for no problem
 */
public record Problem(Cause cause, String text) {
    public static final Problem NONE = new Problem(null, "");

    /** Bounds the text, in bytes. */
    public static final int MAX_SIZE = 255;

    private static final int MAX_PEER_SIZE = 64;

    /** A word, and a sentence with the remedy. PEER stands for the other member's id. */
    enum Cause {
        UNREACHABLE(
                "unreachable: messages to PEER time out, and none has come from it;"
                        + " check the firewall and its address, or drain it"),
        UNRESPONSIVE(
                "unreachable: PEER no longer replies in time; check whether either"
                        + " member is overloaded, paused or cut off"),
        SEND_FAILS(
                "unreachable: messages to PEER fail; see this member's log, and check"
                        + " that the other one's server runs, with the regfast middleware and"
                        + " the same TLS setting and handover path"),
        WRONG_SECRET(
                "denied: PEER does not accept this member's secret; give all members"
                        + " the same one, in which a space or a byte order mark counts too"),
        UNANSWERED(
                "unanswered: answers from PEER do not arrive; see its log, check for"
                        + " overload, and keep this member's server running until it has left"),
        NEVER_REACHED(
                "unanswered: neither PEER nor any other member has reached this one;"
                        + " check that its server runs with the regfast middleware, and its"
                        + " address, secret, TLS and handover path"),
        DECLINED(
                "declined: PEER does not accept its keys yet; check that both members reach the"
                        + " registries"),
        REJECTED("rejected: PEER does not take some keys; see its log, and repair or drain it"),
        INTERRUPTED(
                "interrupted: messages with entries break off between this member and PEER; see"
                        + " both logs, and check limits on a request's size and time"),
        INSTALL_FAILS(
                "install: this member cannot install entries from PEER; see its log, and deploy a"
                        + " version that reads their format"),
        PACK_FAILS(
                "pack: this member cannot pack the entries for PEER; see its log, and undo the move"
                        + " or pin the key to this member"),
        OVERSIZED(
                "oversized: an entry for PEER exceeds 1 GiB, or 16 MiB if that member has regfast"
                        + " 0.7; undo the move or pin its key to this member, and split the value"),
        KEYS_ARE_BUSY(
                "busy: keys for PEER wait for requests that do not end; end those, or undo the"
                        + " move"),
        BLOCKED(
                "blocked: the application's install, drop, reset or conflict function hangs or"
                        + " keeps failing; see this member's log"),
        INCOMPATIBLE(
                "version: PEER states no version of the handover protocol, so no keys move to or"
                        + " from it; stop it, or upgrade its library"),
        PLAIN_OWNER(
                "not_exclusive: PEER has no exclusive handover, so it serves keys without their"
                        + " entries, which wait here; stop it, or turn its handover on");

        private final String text;

        Cause(String text) {
            this.text = text;
        }
    }

    static Problem of(Cause cause, String peerId) {
        byte[] id = Names.bytes(peerId);
        String shown = new String(id, 0, Math.min(id.length, MAX_PEER_SIZE), UTF_8);
        return new Problem(cause, cause.text.replace("PEER", shown.replace("\ufffd", "")));
    }

    static Problem ofLoss(Event loss) {
        return new Problem(null, "lost: " + loss.text);
    }

    public boolean exists() {
        return !text.isEmpty();
    }
}
