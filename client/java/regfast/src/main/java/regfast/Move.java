// SPDX-License-Identifier: MIT
package regfast;

/**
 * Describes the keys that have moved to or from one other member.
 *
 * @param id the other member's id. It is empty if there is none or it is unknown, as with the first
 *     copy, an empty ring or a new placement.
 * @param address the other member's address, which is empty if the id is
 * @param share the fraction of all the group's keys, from 0 to 1
 */
public record Move(String id, String address, double share) {}
