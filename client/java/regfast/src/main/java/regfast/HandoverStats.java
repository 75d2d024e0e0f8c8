// SPDX-License-Identifier: MIT
package regfast;

/**
 * The counters of a member with the {@link Exclusive} handover.
 *
 * @param sent transfers that their receivers have installed
 * @param received transfers that this member has installed
 * @param failed times that it has lost state, by dropping keys that nobody had taken
 * @param resets times that keys have started without entries, other than in a new group
 * @param refused messages that it has refused as malformed, or for a wrong secret
 * @param conflicts times that it has reported entries that may lack writes
 * @param messagesFailed messages that could not be sent, authenticated or installed; they are
 *     repeated
 */
public record HandoverStats(
        long sent,
        long received,
        long failed,
        long resets,
        long refused,
        long conflicts,
        long messagesFailed) {
    /** Creates counters without conflicts and failed messages. */
    public HandoverStats(long sent, long received, long failed, long resets, long refused) {
        this(sent, received, failed, resets, refused, 0, 0);
    }
}
