// SPDX-License-Identifier: MIT

package exclusive

// This file stops whole groups in the simulation, and judges what remains at their members.

import (
	"slices"
	"testing"
	"time"
)

// A savedEntry has remained at a member that has left.
type savedEntry struct {
	last      *write
	isInDoubt bool
}

// save precedes the call of Leave.
func (m *member) save() {
	remaining := m.rules.Remaining()
	for _, key := range numbersOf(remaining.Ranges) {
		h := &m.histories[key]
		h.saved = append(h.saved, savedEntry{m.entries[key], remaining.InDoubt.Contains(positionOf(key))})
	}
}

func (m *member) close() {
	m.life.Close()
	m.step()
}

// stopAll stops the members in a random order, with at most a gap between two of them.
func (w *world) stopAll(gap time.Duration, stop func(*member)) {
	members := w.living()
	var delay time.Duration
	for _, i := range w.Perm(len(members)) {
		w.after(delay, members[i].watcher, func() { stop(members[i]) })
		delay += w.between(0, gap)
	}
	w.endOfFault(delay)
}

func stopTogether(w *world) { w.stopAll(pick(w, hop, 5*hop, 30*hop), (*member).leave) }

func stopInOutage(w *world) {
	w.outageEnd = w.endOfFault(w.between(limit, 6*limit))
	for _, x := range w.watchers {
		x.disconnect()
	}
	w.stopAll(pick(w, 30*hop, limit), (*member).leave)
}

// stopAtOnce interrupts a joiner's sample, and the transfers to it and from a leaving member.
func stopAtOnce(w *world) {
	w.start(w.ids[len(w.ids)-1])
	w.members[0].leave()
	w.after(w.between(0, 20*hop), nil, func() {
		w.stopAll(pick(w, hop, 30*hop), (*member).close)
	})
}

// stopWithoutOutcome stops two members during a slow transfer. The sender learns that the receiver is leaving, but
// not what it has taken.
func stopWithoutOutcome(w *world) {
	sender := w.holding(0)[0]
	receiver := w.members[1-slices.Index(w.members, sender)]
	w.transferTime = limit / 5
	w.pinAll(receiver)
	w.until(nil, func() bool { return receiver.stores(0) }, limit, receiver.leave)
	w.until(nil, func() bool { return receiver.serves(0) }, limit, sender.leave)
	w.until(nil, sender.machine.isLastMember, limit, func() { w.cutLink(receiver, sender, 4*limit) })
	w.after(w.between(limit/2, 2*limit), sender.watcher, sender.close)
}

// stopAfterExpiry stops the group at about the time when a member returns whose keys were reset.
func stopAfterExpiry(w *world) {
	m := w.members[0]
	absence := ttl + 2*limit
	if w.IntN(2) == 0 {
		m.pauseEnd = w.endOfFault(absence)
		m.expire(ttl, absence)
	} else {
		m.cutOff(absence)
	}
	w.after(absence+w.between(-limit/5, limit/10), nil, func() { w.stopAll(hop, (*member).leave) })
}

func stopLongAfterOutage(w *world) {
	cutGroup(w)
	w.after(ttl+5*limit, nil, func() { stopTogether(w) })
}

func (w *world) judgeRemaining(h *history) {
	certain := slices.DeleteFunc(slices.Clone(h.saved), func(e savedEntry) bool { return e.isInDoubt })
	w.check(len(certain) <= 1, "a key remains twice without a mark of doubt")
	w.check(len(certain) == len(h.saved) || !w.leavesNoDoubt, "a key is in doubt without a reason")
	for _, each := range h.writes {
		hasWrite := func(e savedEntry) bool { return e.last.includes(each) }
		hasLostConflict := h.isSplit && slices.ContainsFunc(h.writes, each.conflictsWith)
		w.check(slices.ContainsFunc(h.saved, hasWrite) || hasLostConflict, "a write is not in what remains")
	}
}

// newLastMember returns a member that has reset all keys after the crash of its peers. Its cleanups are pending.
func newLastMember(t *testing.T) *recoveryFixture {
	f := newRecoveryFixture(t)
	f.crash("low")
	f.crash("high")
	f.runFor(limit / 2)
	return f
}

func (f *recoveryFixture) finishCleanups() {
	for _, c := range slices.Clone(f.machine.cleanups) {
		f.machine.Cleared(c)
	}
}

func (f *recoveryFixture) wantRemaining(keys, inDoubt Set) {
	f.t.Helper()
	if got := f.machine.Remaining(f.now); !slices.Equal(got.Ranges, keys) || !slices.Equal(got.InDoubt, inDoubt) {
		f.t.Errorf("got %+v, want the keys %v with %v in doubt", got, keys, inDoubt)
	}
}

func TestEntriesThatAwaitTheirDropDoNotRemain(t *testing.T) {
	f := newLastMember(t)
	f.wantRemaining(nil, nil)
	f.finishCleanups()
	f.machine.reportConflict(lowKeys)
	f.wantRemaining(All, nil)
}

func TestADropInAnotherPlacementHidesNoKey(t *testing.T) {
	f := newLastMember(t)
	view := f.view()
	view.Ring.Placement = CRC32
	f.machine.Observe(f.now, view)
	f.wantRemaining(All, All)
}

func TestOnlyALongPauseCausesDoubtAndOnlyForAWhile(t *testing.T) {
	f := newLastMember(t)
	f.finishCleanups()
	f.now += f.machine.LongPause()
	f.step()
	f.wantRemaining(All, nil)
	f.now += ttl
	f.wantRemaining(All, All)
	f.step()
	f.runFor(limit / 2)
	f.wantRemaining(All, All)
	f.runFor(limit)
	f.wantRemaining(All, nil)
}
