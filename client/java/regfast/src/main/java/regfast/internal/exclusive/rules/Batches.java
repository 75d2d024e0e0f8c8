// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.Optional;
import regfast.internal.exclusive.rules.Problem.Cause;

/**
 * Chooses batches. Keys are spread evenly over the positions, so each batch predicts the size of
 * the next.
 */
final class Batches {
    /** An entry counts for this many bytes, besides its key and its value. */
    static final int ENTRY_COST = 128;

    /**
     * A batch may have this many bytes for each label of its sender, because the work of a step
     * grows with those.
     */
    private static final int LABEL_COST = 32;

    // The budget is divided by the number of members, within these bounds.
    static final int MIN_BATCH_DIVISOR = 8;
    private static final int MAX_BATCH_DIVISOR = 32;

    /** The first batch has this fraction of the receiver's keys if the stored size is unknown. */
    private static final double FIRST_BATCH_FRACTION = 1.0 / 4096;

    private static final double MIN_BATCH_GROWTH = 0.5;
    private static final double MAX_BATCH_GROWTH = 8;

    /**
     * A batch aims at this number of entries while many fail to install. The margin allows for an
     * uneven spread.
     */
    private static final int LIMITED_ENTRIES = Arrival.MAX_FAILED_KEYS * 7 / 8;

    // These bound the halving of batches whose transfers keep failing.
    private static final int MAX_FAILED_BATCHES = 64;
    static final double MIN_HALVED_SHARE = 1.0 / (1 << 20);

    private final Machine machine;

    Batches(Machine machine) {
        this.machine = machine;
    }

    /**
     * Returns further keys to stop. Failed batches and large keys come last, so they hold up no
     * other key.
     */
    Ranges takeNextBatch(Outbound out) {
        Ranges failed = Ranges.unionOf(out.failedBatches, batch -> batch);
        Ranges untried = out.pendingKeys.minus(out.stoppedKeys).minus(out.largeKeys).minus(failed);
        boolean hasOnlyFailedBatches = untried.isEmpty() && !out.failedBatches.isEmpty();
        if (hasOnlyFailedBatches && machine.timers.isDue(out.backoffUntil)) {
            return out.failedBatches.remove(0);
        }
        if (untried.isEmpty()) {
            return out.largeKeys.minus(out.stoppedKeys).prefix(0);
        }
        if (machine.options.batchBudget() == 0 && !out.limitsEntries) {
            return untried;
        }
        double share = out.batchShare == 0 ? firstBatchShare(untried) : out.batchShare;
        if (share >= untried.share()) {
            return untried;
        }
        // A packed batch replaces this value. If packing keeps failing, the doubling keeps the
        // number of batches small.
        out.batchShare = 2 * share;
        return untried.prefix(share).union(untried.intersect(out.awaitedKeys));
    }

    private double firstBatchShare(Ranges keys) {
        Optional<Size> size = machine.host.storedSize();
        if (size.isPresent()) {
            return machine.keys.stored.share() * fitsInBatch(size.get());
        }
        return keys.share() * FIRST_BATCH_FRACTION;
    }

    /** Returns the share of all positions for the batch that follows a packed one. */
    double nextBatchShare(Outbound out, Ranges keys, Size packed) {
        double growth = MAX_BATCH_GROWTH;
        if (machine.options.batchBudget() > 0) {
            growth = Math.min(growth, fitsInBatch(packed));
        }
        if (out.limitsEntries) {
            growth = Math.min(growth, (double) LIMITED_ENTRIES / Math.max(packed.entries(), 1));
        }
        return keys.share() * Math.max(growth, MIN_BATCH_GROWTH);
    }

    /** Returns how many times a size fits into one batch. */
    private double fitsInBatch(Size size) {
        int memberCount = machine.view.members().size();
        int labelCount = machine.keys.labels.spans().size();
        int divisor = Math.clamp(memberCount, MIN_BATCH_DIVISOR, MAX_BATCH_DIVISOR);
        int target = Math.max(machine.options.batchBudget() / divisor, LABEL_COST * labelCount);
        return (double) target / Math.max(size.bytes() + ENTRY_COST * size.entries(), 1);
    }

    /**
     * Queues keys for a retry. It halves them if a smaller transfer may fit the limits of a
     * transport, or may lack the key that cannot be packed.
     */
    static void addFailedBatch(Outbound out, Ranges keys) {
        boolean mayHalvingHelp =
                out.lastFailure == Cause.INTERRUPTED || out.lastFailure == Cause.PACK_FAILS;
        boolean canHalve =
                out.failedBatches.size() < MAX_FAILED_BATCHES && keys.share() > MIN_HALVED_SHARE;
        if (!mayHalvingHelp || !canHalve) {
            out.failedBatches.add(keys);
            return;
        }
        Ranges half = keys.prefix(keys.share() / 2);
        out.failedBatches.add(half);
        out.failedBatches.add(keys.minus(half));
    }

    /**
     * Removes the keys that no longer go to the peer, and ends a drain that no transfer could
     * follow.
     */
    static void trimBatches(Outbound out) {
        out.stoppedKeys = out.stoppedKeys.intersect(out.pendingKeys);
        out.largeKeys = out.largeKeys.intersect(out.pendingKeys);
        if (out.pendingKeys.isEmpty()) {
            out.batchShare = 0;
            out.limitsEntries = false;
        }
        if (!out.isAuthenticated || !out.hasAccepted) {
            out.isDraining = false;
        }
        out.failedBatches.replaceAll(out.pendingKeys::intersect);
        out.failedBatches.removeIf(Ranges::isEmpty);
    }
}
