// SPDX-License-Identifier: MIT
package regfast;

/** Lets a member serve keys that it does not own, for clients that use {@link MatchOptions}. */
public enum Accept {
    /** Also accepts the keys that the member owns within its zone. */
    ZONE,
    /** Accepts all keys while the member is in the ring. Only a client knows which are hot. */
    SPREAD
}
