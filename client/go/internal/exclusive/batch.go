// SPDX-License-Identifier: MIT

package exclusive

// This file sizes batches. Keys are spread evenly over the positions, so each batch predicts the size of the next.

// BatchBudget is the usual value of [Options.BatchBudget].
const BatchBudget = 8 << 20

const (
	entryCost = 128 // bytes that an entry counts for, besides its key and its value
	labelCost = 32  // bytes that a batch may have for each label, because the work of a step grows with those

	// The budget is divided by the number of members, within these bounds.
	minBatchDivisor = 8
	maxBatchDivisor = 32

	firstBatch     = 1.0 / 4096 // of the receiver's keys, if the host does not know its size
	minBatchGrowth = 0.5
	maxBatchGrowth = 8
)

// A Size counts entries, and the bytes of their keys and values.
type Size struct{ Entries, Bytes int64 }

// takeBatch returns the awaited keys, and the lowest of the others.
func (m *Machine) takeBatch(o *outbound, keys Set) Set {
	share := o.batchShare
	if share == 0 {
		share = m.firstBatchShare(keys)
	}
	if share >= keys.Share() {
		return keys
	}
	o.batchShare = 2 * share // unless it gets packed, so that a lasting failure causes few batches
	return keys.prefix(share).union(keys.intersect(o.awaited))
}

func (m *Machine) firstBatchShare(keys Set) float64 {
	if stored, isKnown := m.host.Stored(); isKnown {
		return m.kept.Share() * m.fitsInBatch(stored)
	}
	return keys.Share() * firstBatch
}

// nextBatchShare returns the share of all positions for the batch that follows a packed one.
func (m *Machine) nextBatchShare(keys Set, packed Size) float64 {
	return keys.Share() * min(max(m.fitsInBatch(packed), minBatchGrowth), maxBatchGrowth)
}

// fitsInBatch returns how many times a size fits into one batch.
func (m *Machine) fitsInBatch(size Size) float64 {
	divisor := min(max(len(m.view.Members), minBatchDivisor), maxBatchDivisor)
	target := max(m.options.BatchBudget/divisor, labelCost*len(m.labels))
	return float64(target) / float64(max(size.Bytes+entryCost*size.Entries, 1))
}
