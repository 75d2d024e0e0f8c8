// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/**
 * The answers of a member's handover, based on the same copy as its {@link Group}. The best-effort
 * handover gives only the first.
 *
 * @param hasCopies whether the copies for the next ring are complete in both directions
 * @param isFounded whether the member may take its first weight
 * @param hasKeys whether leaving now would lose state
 * @param status what the member publishes once it has joined
 */
public record Transfers(boolean hasCopies, boolean isFounded, boolean hasKeys, String status) {
    public static Transfers ofCopies(boolean hasCopies) {
        return new Transfers(hasCopies, false, false, "");
    }
}
