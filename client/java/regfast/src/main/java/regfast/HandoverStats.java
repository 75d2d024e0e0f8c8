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
 * @param tasksFailed times that a task of {@link Registration#run} has thrown, other than for its
 *     cancellation
 * @param timersFailed times that a function of {@link ExclusiveMap#due} or {@link
 *     ExclusiveMap#onDue} has failed
 */
public record HandoverStats(
        long sent,
        long received,
        long failed,
        long resets,
        long refused,
        long conflicts,
        long messagesFailed,
        long tasksFailed,
        long timersFailed) {
    /** Creates counters without failed tasks and timers. */
    public HandoverStats(
            long sent,
            long received,
            long failed,
            long resets,
            long refused,
            long conflicts,
            long messagesFailed) {
        this(sent, received, failed, resets, refused, conflicts, messagesFailed, 0, 0);
    }

    /** Creates counters without conflicts and failed messages. */
    public HandoverStats(long sent, long received, long failed, long resets, long refused) {
        this(sent, received, failed, resets, refused, 0, 0);
    }
}
