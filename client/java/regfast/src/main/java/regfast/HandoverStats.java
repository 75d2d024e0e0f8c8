// SPDX-License-Identifier: MIT
package regfast;

/**
 * The counters of a member with the {@link Exclusive} handover.
 *
 * @param sent transfers that their receivers have installed
 * @param received transfers that this member has installed
 * @param failed times that it has given up keys without an acknowledged transfer
 * @param resets times that keys have started without entries, other than in a new group
 * @param refused messages that it has refused as malformed, or for a wrong secret
 */
public record HandoverStats(long sent, long received, long failed, long resets, long refused) {}
