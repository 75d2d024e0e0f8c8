// SPDX-License-Identifier: MIT
package regfast;

/**
 * Whether a member owns a key.
 *
 * <p>Serve the key if it is {@code mine}, so that the service outlives its registries. Unless the
 * owner's state is {@link ClusterState#CURRENT}, others may have taken over the key. To rule that
 * out at the price of availability, refuse the request then, but keep the key's state.
 *
 * <p>Members learn of a change at different times, so two may briefly both believe that they own a
 * key. To have a single writer, let a store check the fencing token.
 *
 * @param owner the owner of the key
 * @param mine whether that is the member in question
 */
public record Ownership(Owner owner, boolean mine) {}
