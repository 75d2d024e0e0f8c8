// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/**
 * The result of reading the group for a slow start.
 *
 * @param isDrained whether an operator has drained this member
 * @param isKept whether it is listed as unhealthy, and panic mode keeps it in the ring
 * @param defaultWeight that of the group's placement, or 0 if the read has failed
 */
public record Read(
        Result result, boolean isDrained, boolean isKept, int members, int defaultWeight) {
    /** What the read has shown about the other members. */
    public enum Result {
        ESTABLISHED, // most of them can take the load that this member holds back
        NEW, // they cannot, or there are none
        NOT_FOUND, // the registry does not know the group
        UNAVAILABLE, // no registry has answered
        DENIED // the member may not read the group, or its placement allows no slow start
    }
}
