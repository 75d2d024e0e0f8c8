// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/**
 * The result of reading the group for a slow start.
 *
 * @param isDrained whether an operator has drained this member
 * @param isKept whether it is listed as unhealthy, and panic mode keeps it in the ring
 */
public record Read(Result result, boolean isDrained, boolean isKept, int members) {
    /** What the read has shown about the other members. */
    public enum Result {
        ESTABLISHED, // most of them can take the load that this member holds back
        NEW, // they cannot, or there are none
        MIGRATED, // they have the Go registry's default weight, which lower weights would change
        NOT_FOUND, // the registry does not know the group
        UNAVAILABLE, // no registry has answered
        DENIED // the member may not read the group, or its placement allows no slow start
    }
}
