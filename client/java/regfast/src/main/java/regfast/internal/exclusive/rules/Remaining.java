// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/**
 * The keys whose entries nobody is known to have taken.
 *
 * @param inDoubt those of the keys that another member may have too, or may go on to serve
 */
public record Remaining(KeySet keys, Ranges inDoubt) {
    public Remaining withAllInDoubt() {
        return new Remaining(keys, keys.ranges());
    }
}
