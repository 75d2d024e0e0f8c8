// SPDX-License-Identifier: MIT
package regfast;

/**
 * The member to which a key is mapped.
 *
 * @param id the member's id
 * @param address as the member has registered it, usually {@code HOST:PORT}
 * @param fencingToken stands for one membership of a group in etcd, and is greater for later ones.
 *     A store that refuses lower tokens keeps former owners from writing. It is 0 if there is none.
 * @param state how far this answer can be trusted
 */
public record Owner(String id, String address, long fencingToken, ClusterState state) {}
