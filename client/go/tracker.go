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

	// These are guarded by the replica's mu.
	history    []*owners // the ring of the last result, and all later ones
	hasSkipped bool      // history has overflowed
	state      ClusterState
	wasStale   bool
	since      time.Time // of the member
}

// A Move describes the keys that have moved to or from one other member.
type Move struct {
	// ID and Addr are those of the other member. They are empty if there is none or it is unknown, as
	// with the first copy, an empty ring or a new placement.
	ID, Addr string
	Share    float64 // of all the group's keys, 0 to 1
}

// Moves says what has happened since the previous result of a [Tracker]. A key that went away and
// came back is both lost and gained. So are all keys if the member's Since shows that it was out of the
// ring meanwhile. Delete the state of lost keys, and keep the rest whatever State and WasStale say.
//
// All keys count as moved if the placement is neither v2 nor crc32, or if the tracker was not read
// for 64 changes, or fewer in a very large group.
type Moves struct {
	Lost, Gained []Move       // sorted by id
	State        ClusterState // of the copy
	FencingToken uint64       // of the copy after these moves

	// WasStale is set if the copy has become current again after a gap, in which some keys may have gone
	// and come back unseen. That is no loss: every outage of the registries causes it. It stays false
	// after a failover in time, and after a pause of this process during which the updates have waited.
	WasStale bool

	lost, gained []keySet // one for each change of the ring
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

// record only remembers the ring. The reader compares the rings, so that no update is delayed.
func (t *Tracker) record(old, v *view) {
	// During a pause of this process, the updates have waited in the connection.
	if old.snapshot != nil && old.stateNow() != Current && v.state == Current && v.source != old.source {
		t.wasStale = true
	}
	if v.snapshot == nil {
		return
	}
	if t.noteSince(cmp.Or(old.snapshot, &Snapshot{}), v.snapshot) {
		t.remember(&owners{}) // an empty ring stands for the version that was missed
	}
	t.remember(v.snapshot.owners)
}

// noteSince reports whether the member's Since shows that it was out of the ring between two snapshots.
func (t *Tracker) noteSince(old, next *Snapshot) (wasAbsent bool) {
	before, after, known := old.Member(t.id), next.Member(t.id), t.since
	if after == nil {
		return false
	}
	t.since = after.Since
	if before == nil || before.State != after.State || before.Healthy != after.Healthy {
		return false
	}
	// Each registry has its own times, except for those that come with a lease.
	isShared := after.Instance != 0 && (after.Reason == "registered" || after.Reason == "replaced")
	isGuess := after.Since.Before(known) || uint64(after.Since.UnixMilli()) == after.Instance
	if isShared && isGuess && before.Instance == after.Instance {
		t.since = known // a restarted registry has guessed, and the true time may return
		return false
	}
	return after.Since.After(known) && (old.instance == next.instance || isShared)
}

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
	if t.hasSkipped || len(t.history) > maxTrackedRings || size > maxTrackedBytes {
		t.history, t.hasSkipped = nil, true
	}
	t.history = append(t.history, next)
}

// Next waits until keys have moved or the state of the copy has changed. It fails if ctx ends, and
// with [ErrClosed].
func (t *Tracker) Next(ctx context.Context) (*Moves, error) {
	for {
		changed := t.watch.Changed()
		if moves, err := t.Poll(); moves != nil || err != nil {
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
	state, before := v.stateNow(), *t
	isClosed := !r.trackers[t] || v.err == ErrClosed
	if len(t.history) > 1 {
		t.history = []*owners{t.history[len(t.history)-1]}
	}
	t.state, t.wasStale, t.hasSkipped = state, false, false
	r.mu.Unlock()
	if isClosed {
		return nil, ErrClosed
	}

	var lost, gained []keySet
	if before.hasSkipped {
		lost, gained = []keySet{allKeys}, []keySet{allKeys}
	}
	for i, next := range before.history[1:] {
		out, in := compare(before.history[i], next, t.isSelf)
		if len(out.arcs)+len(in.arcs) > 0 {
			lost, gained = append(lost, out), append(gained, in)
		}
	}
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

// A keySet has the keys that one change moves in one direction.
type keySet struct {
	ring *ring.Ring // hashes the keys; nil if the set is empty or has all keys
	arcs []arc      // in ascending order
}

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
	before, after := slices.IndexFunc(from.members, isSelf), slices.IndexFunc(to.members, isSelf)
	if from.ring == nil || to.ring == nil || from.placement != to.placement || before < 0 && after < 0 {
		return from.keysOf(before), to.keysOf(after)
	}
	lost.ring, gained.ring = to.ring, to.ring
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
