// SPDX-License-Identifier: MIT

package regfast

import (
	"fmt"
	"iter"
)

const remainingHint = "Map.Remaining yields the values that nobody has taken"

var errHasNotLeft = fmt.Errorf("%w: the map's member has not left its group; call Remaining after Shutdown or Close has returned", ErrInvalid)

// A RemainingEntry has a value that was still in a [Map] when its member left.
type RemainingEntry[V any] struct {
	Key   string
	Value V
	// InDoubt says that another member may have a newer value for the key, or may have deleted it. That is so if
	// the key's transfer has no known outcome, if the lease may have expired, or if the group goes on.
	InDoubt bool
}

// Remaining yields the values that nobody has taken, in no useful order, so that they can be saved when the whole
// group stops. Call it after [Registration.Shutdown] or [Registration.Close], even if that has failed. The values
// include each successful update, because one that is still running by then fails. Expired values are left out.
// Remaining removes nothing, so it can be called again. Restore the values with [Map.Update].
//
// Before the member has left, it yields only an error that wraps [ErrInvalid]. If the decoder fails or panics for
// a value, it yields that error with an entry that lacks the value, and goes on.
func (m *Map[V]) Remaining() iter.Seq2[RemainingEntry[V], error] {
	return func(yield func(RemainingEntry[V], error) bool) {
		remaining := m.remaining.Load()
		if remaining == nil {
			yield(RemainingEntry[V]{}, errHasNotLeft)
			return
		}
		for key := range m.entries.Keys(remaining.Placement) {
			position := positionOf(remaining.Placement, key)
			if !remaining.Ranges.Contains(position) {
				continue
			}
			entry := RemainingEntry[V]{Key: key, InDoubt: remaining.InDoubt.Contains(position)}
			var exists bool
			err := guarded(func() (err error) {
				entry.Value, exists, err = m.load(remaining.Placement, key)
				return err
			})
			if err == nil && !exists {
				continue
			}
			if !yield(entry, err) {
				return
			}
		}
	}
}

// closeMap ends the writes before it lets Remaining read, so that no successful write is missed. The caller holds mu.
func (h *machineHost) closeMap() {
	if h.options.Map == nil {
		return
	}
	m := h.options.Map.encoded()
	m.entries.Seal()
	remaining := h.machine.Remaining(h.now())
	m.remaining.Store(&remaining)
}
