// SPDX-License-Identifier: MIT
package regfast;

/** How far an answer can be trusted. The natural order is from worst to best. */
public enum ClusterState {
    /** There is no answer. */
    UNAVAILABLE,
    /** The answer may miss members, or list dead ones. */
    STALE,
    /** The registry has no majority, and lists the members that it hears. */
    ALONE,
    /** The registry hears a majority of the registries. */
    CURRENT
}
