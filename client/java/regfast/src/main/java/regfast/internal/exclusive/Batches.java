// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** Sizes batches. Keys are spread evenly over the positions, so each batch predicts the next. */
final class Batches {
    /** The usual value of {@link Machine.Options#batchBudget}. */
    static final int BUDGET = 8 << 20;

    /** The bytes that an entry counts for, besides its key and its value. */
    static final int ENTRY_COST = 128;

    // The budget is divided by the number of members, within these bounds.
    static final int MIN_DIVISOR = 8;
    private static final int MAX_DIVISOR = 32;

    /** The bytes that a batch may have for each label, because a step's work grows with those. */
    private static final int LABEL_COST = 32;

    /** The first share of the receiver's keys, if the host does not know its size. */
    private static final double FIRST_SHARE = 1.0 / 4096;

    private static final double MIN_GROWTH = 0.5;
    private static final double MAX_GROWTH = 8;

    private final Machine machine;

    Batches(Machine machine) {
        this.machine = machine;
    }

    /** Returns the awaited keys, and the lowest of the others. */
    Ranges take(Outbound out, Ranges keys) {
        double share = out.batchShare == 0 ? firstShare(keys) : out.batchShare;
        if (share >= keys.share()) {
            return keys;
        }
        // This stays unless the batch gets packed, so that a lasting failure causes few batches.
        out.batchShare = 2 * share;
        return keys.prefix(share).plus(keys.intersect(out.awaited));
    }

    private double firstShare(Ranges keys) {
        return machine.host
                .stored()
                .map(size -> machine.holding.kept.share() * timesInBatch(size))
                .orElse(keys.share() * FIRST_SHARE);
    }

    /** Returns the share of all positions for the batch that follows a packed one. */
    double nextShare(Ranges keys, Size packed) {
        return keys.share() * Math.min(Math.max(timesInBatch(packed), MIN_GROWTH), MAX_GROWTH);
    }

    private double timesInBatch(Size size) {
        int divisor = Math.min(Math.max(machine.view.members().size(), MIN_DIVISOR), MAX_DIVISOR);
        int labels = machine.holding.labels.spans().size();
        int target = Math.max(machine.options.batchBudget() / divisor, LABEL_COST * labels);
        return (double) target / Math.max(size.bytes() + ENTRY_COST * size.entries(), 1);
    }
}
