// SPDX-License-Identifier: MIT
package regfast;

/** The keys that a {@link Handover} moves from this member to one other. */
public interface Transfer extends Keys {
    /** Returns the id of the receiver. */
    String id();

    /** Returns the address of the receiver. */
    String address();
}
