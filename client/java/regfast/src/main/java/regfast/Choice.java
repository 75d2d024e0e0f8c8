// SPDX-License-Identifier: MIT
package regfast;

/**
 * The member that should serve a request with {@link MatchOptions}.
 *
 * @param owner the member, without a fencing token if an option was set
 * @param zone the member's zone, or an empty string
 * @param isOwner false if the key is hot, and was spread away from its owner
 */
public record Choice(Owner owner, String zone, boolean isOwner) {}
