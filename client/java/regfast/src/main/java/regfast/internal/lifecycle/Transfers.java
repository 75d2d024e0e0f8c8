// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

/**
 * The answers of a member's handover, based on the same copy as its {@link Group}. The cache
 * handover gives only the first, and the exclusive handover only the others.
 *
 * @param hasCopies whether the copies for the next ring are complete in both directions
 * @param isFounded whether the member may take its first weight, unless it is on trial
 * @param isOnTrial whether it has yet to show that it can receive entries
 * @param hasKeys whether leaving now would lose state
 * @param isTrying whether it has keys, and has not given up handing them over
 * @param status what the member publishes once it has joined
 * @param problem what it publishes about a move that is stuck, or empty
 */
public record Transfers(
        boolean hasCopies,
        boolean isFounded,
        boolean isOnTrial,
        boolean hasKeys,
        boolean isTrying,
        String status,
        String problem) {
    public static Transfers ofCopies(boolean hasCopies) {
        return new Transfers(hasCopies, false, false, false, false, "", "");
    }
}
