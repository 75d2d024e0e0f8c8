// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"regfast/internal/ring"
)

// A tracker that is not read keeps at most this many rings and bytes, besides the first and last ring.
const (
	maxTrackedRings = 64
	maxTrackedBytes = 64 << 20
)

// A Tracker collects the keys that one member loses and gains, so that it can drop their state.
type Tracker struct {
	watch  *Watch
	id     string
	isSelf func(*Member) bool

	// The replica's mu guards the following fields.

	// history has the ring of the last result, and all later ones.
	history []*owners
	// hasOverflowed is set if rings have been dropped from the history, so that all keys count as moved.
	hasOverflowed bool
	state         ClusterState
	wasStale      bool
	memberSince   time.Time
}

// A Move describes the keys that have moved to or from one other member.
type Move struct {
	// ID and Addr are those of the other member. They are empty if there is none or it is unknown, as
	// with the first copy, an empty ring or a new placement.
	ID, Addr string
	// Share is the fraction of all the group's keys that has moved, from 0 to 1.
	Share float64
}

// Moves says what has happened since the previous result of a [Tracker]. A key that went away and
// came back is both lost and gained. So are all keys if the member's Since shows that it was out of the
// ring meanwhile. Delete the state of lost keys, and keep the rest whatever State and WasStale say.
//
// All keys count as moved if the placement is neither v2 nor crc32, or if the tracker was not read
// for 64 changes, or fewer in a very large group.
type Moves struct {
	// Lost and Gained are sorted by id.
	Lost, Gained []Move
	// State and FencingToken are those of the copy after these moves.
	State        ClusterState
	FencingToken uint64

	// WasStale is set if the copy has become current again after a gap, in which some keys may have gone
	// and come back unseen. That is no loss: every outage of the registries causes it. It stays false
	// after a failover in time, and after a pause of this process during which the updates have waited.
	WasStale bool

	// lost and gained have one set for each change of the ring.
	lost, gained []keySet
}

// IsLost reports whether the key is among those lost.
func (m *Moves) IsLost(key string) bool { return containsKey(m.lost, key) }

// IsGained reports whether the key is among those gained.
func (m *Moves) IsGained(key string) bool { return containsKey(m.gained, key) }

// Track starts to collect the moves of the member id. The keys that it already has count as gained.
// A registry sends changes in batches, and a member that joins and leaves within one is not seen.
func (w *Watch) Track(id string) *Tracker {
	return w.track(id, func(m *Member) bool { return m.ID == id })
}

func (w *Watch) track(id string, isSelf func(*Member) bool) *Tracker {
	t := &Tracker{watch: w, id: id, isSelf: isSelf, history: []*owners{{}}}
	w.replica.mu.Lock()
	defer w.replica.mu.Unlock()
	if v := w.view(); v.err != ErrClosed {
		t.record(&view{}, v)
		w.replica.trackers[t] = true
	}
	return t
}

// Close ends the tracker. It always returns nil.
func (t *Tracker) Close() error {
	r := t.watch.replica
	r.mu.update(func() { delete(r.trackers, t) })
	return nil
}

// record adds the ring of a new view to the history. The reader compares the rings, so that no update is
// delayed.
func (t *Tracker) record(old, v *view) {
	// If the connection is still the same, this process has only paused, and the updates have waited for it.
	isCurrentAgain := old.snapshot != nil && old.stateNow() != Current && v.state == Current
	if isCurrentAgain && v.source != old.source {
		t.wasStale = true
	}
	if v.snapshot == nil {
		return
	}
	wasAbsent := t.noteSince(cmp.Or(old.snapshot, &Snapshot{}), v.snapshot)
	if wasAbsent {
		// An empty ring stands for the version that was missed.
		t.remember(&owners{})
	}
	t.remember(v.snapshot.owners)
}

// noteSince reports whether the member's Since shows that it was out of the ring between two snapshots.
func (t *Tracker) noteSince(old, next *Snapshot) (wasAbsent bool) {
	before := old.Member(t.id)
	after := next.Member(t.id)
	known := t.memberSince
	if after == nil {
		return false
	}
	t.memberSince = after.Since
	if before == nil || before.State != after.State || before.Healthy != after.Healthy {
		return false
	}
	// Each registry has its own times, except for those that come with a lease.
	isRegistrationTime := after.Reason == "registered" || after.Reason == "replaced"
	isShared := after.Instance != 0 && isRegistrationTime
	isGuess := after.Since.Before(known) || uint64(after.Since.UnixMilli()) == after.Instance
	if isShared && isGuess && before.Instance == after.Instance {
		// A restarted registry has guessed the time, and the true time may return.
		t.memberSince = known
		return false
	}
	areTimesComparable := old.instance == next.instance || isShared
	return areTimesComparable && after.Since.After(known)
}

// remember appends a ring to the history. A history that has become too large keeps only its last ring.
func (t *Tracker) remember(next *owners) {
	if next == t.history[len(t.history)-1] {
		return
	}
	size := 0
	for _, o := range t.history[1:] {
		if o.ring != nil {
			size += o.ring.Size()
		}
	}
	if t.hasOverflowed || len(t.history) > maxTrackedRings || size > maxTrackedBytes {
		t.history = nil
		t.hasOverflowed = true
	}
	t.history = append(t.history, next)
}

// Next waits until keys have moved or the state of the copy has changed. It fails if ctx ends, and
// with [ErrClosed].
func (t *Tracker) Next(ctx context.Context) (*Moves, error) {
	for {
		changed := t.watch.Changed()
		moves, err := t.Poll()
		if moves != nil || err != nil {
			return moves, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Poll is like Next, but returns nil instead of waiting. It has every move that a lookup has shown.
func (t *Tracker) Poll() (*Moves, error) {
	r := t.watch.replica
	r.mu.Lock()
	v := t.watch.view()
	state := v.stateNow()
	before := *t
	isClosed := !r.trackers[t] || v.err == ErrClosed
	if len(t.history) > 1 {
		t.history = []*owners{t.history[len(t.history)-1]}
	}
	t.state = state
	t.wasStale = false
	t.hasOverflowed = false
	r.mu.Unlock()
	if isClosed {
		return nil, ErrClosed
	}

	lost, gained := before.compareHistory()
	if lost == nil && state == before.state && !before.wasStale {
		return nil, nil
	}
	return &Moves{
		Lost:         summarize(lost...),
		Gained:       summarize(gained...),
		State:        state,
		FencingToken: v.snapshot.FencingToken,
		WasStale:     before.wasStale,
		lost:         lost,
		gained:       gained,
	}, nil
}

// compareHistory returns the keys that each change in the history has moved. That takes time, so Poll calls it
// on a copy of the tracker, without the lock.
func (t *Tracker) compareHistory() (lost, gained []keySet) {
	if t.hasOverflowed {
		lost = []keySet{allKeys}
		gained = []keySet{allKeys}
	}
	for i, next := range t.history[1:] {
		out, in := compare(t.history[i], next, t.isSelf)
		if len(out.arcs)+len(in.arcs) > 0 {
			lost = append(lost, out)
			gained = append(gained, in)
		}
	}
	return lost, gained
}

// A keySet has the keys that one change moves in one direction.
type keySet struct {
	// ring hashes the keys. It is nil if the set is empty or has all keys.
	ring *ring.Ring
	// arcs is in ascending order.
	arcs []arc
}

// An arc is a range of positions that moves to or from one other member.
type arc struct {
	ring.Arc
	other *Member
}

var (
	nobody  = &Member{}
	allKeys = keySet{arcs: []arc{{ring.Arc{Last: math.MaxUint64}, nobody}}}
)

// compare returns the keys that a member loses and gains between two rings.
func compare(from, to *owners, isSelf func(*Member) bool) (lost, gained keySet) {
	before := slices.IndexFunc(from.members, isSelf)
	after := slices.IndexFunc(to.members, isSelf)
	areComparable := from.ring != nil && to.ring != nil && from.placement == to.placement
	isInEitherRing := before >= 0 || after >= 0
	if !areComparable || !isInEitherRing {
		return from.keysOf(before), to.keysOf(after)
	}
	lost.ring = to.ring
	gained.ring = to.ring
	for a := range ring.Arcs(from.ring, to.ring) {
		if a.From == before && a.To != after {
			lost.arcs = append(lost.arcs, arc{a, to.members[a.To]})
		} else if a.From != before && a.To == after {
			gained.arcs = append(gained.arcs, arc{a, from.members[a.From]})
		}
	}
	return lost, gained
}

// keysOf returns the keys that the member with an index may own. The index -1 has none.
func (o *owners) keysOf(index int) keySet {
	switch {
	case index < 0:
		return keySet{}
	case o.ring == nil:
		return allKeys
	}
	keys := keySet{ring: o.ring}
	for a := range ring.Arcs(o.ring, o.ring) {
		if a.From == index {
			keys.arcs = append(keys.arcs, arc{a, nobody})
		}
	}
	return keys
}

// find returns the other member of a key, or nil if the key is not in the set.
func (s keySet) find(key string) *Member {
	var hash uint64
	if s.ring != nil {
		hash = s.ring.Hash(key)
	}
	i, _ := slices.BinarySearchFunc(s.arcs, hash, func(a arc, hash uint64) int { return cmp.Compare(a.Last, hash) })
	if i == len(s.arcs) || s.arcs[i].First > hash {
		return nil
	}
	return s.arcs[i].other
}

func containsKey(sets []keySet, key string) bool {
	return slices.ContainsFunc(sets, func(s keySet) bool { return s.find(key) != nil })
}

// summarize adds up the shares that move to or from each other member, sorted by id.
func summarize(sets ...keySet) []Move {
	moves := map[string]Move{}
	for _, set := range sets {
		for _, a := range set.arcs {
			id := a.other.ID
			moves[id] = Move{id, a.other.Addr, min(moves[id].Share+a.Share(), 1)}
		}
	}
	return slices.SortedFunc(maps.Values(moves), func(a, b Move) int { return strings.Compare(a.ID, b.ID) })
}
