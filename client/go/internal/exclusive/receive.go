// SPDX-License-Identifier: MIT

package exclusive

// This file takes the messages that have entries.

import (
	"slices"
	"time"
)

// MaxFailures bounds the keys that a transfer leaves out for their entries. With more, nothing is taken,
// because each such key splits a range.
const MaxFailures = 1024

// An Arrival is a message whose entries are being installed.
type Arrival struct {
	kind      Kind
	sender    *peer
	number    uint64
	keys      Set    // whose entries are wanted
	labels    Labels // of a transfer
	beaten    Set    // the keys for which this member has the greater label
	conflicts Set    // the keys whose winner may lack writes of the loser
	cleanup   *Cleanup

	failed          map[uint64]bool // positions
	hasEntries      bool            // some have been installed
	hasInstallError bool

	isReading  bool // the host waits for the network, and not for the application
	progressAt time.Duration
	isCanceled bool
}

// IsReady reports whether the old entries are gone. Wait for that before Wants and End.
func (a *Arrival) IsReady() bool { return a.cleanup.isDone || a.isCanceled }

// Wants reports whether an entry should be installed. No cleanup may start between the two.
func (a *Arrival) Wants(position uint64) bool {
	return !a.isCanceled && len(a.failed) <= MaxFailures && !a.failed[position] && a.keys.Contains(position)
}

// Installed reports the result for a wanted entry.
func (a *Arrival) Installed(now time.Duration, position uint64, isStored bool) {
	a.progressAt = now
	if isStored {
		a.hasEntries = true
	} else {
		a.failed[position], a.hasInstallError = true, true
	}
}

// Skip reports the mark of an oversized entry.
func (a *Arrival) Skip(position uint64) {
	if a.kind != Sample && a.Wants(position) {
		a.failed[position] = true
	}
}

// Reading reports that the host begins or ceases to wait for the next bytes.
func (a *Arrival) Reading(now time.Duration, isReading bool) {
	a.progressAt, a.isReading = now, isReading
}

func (m *Machine) arriving() Set {
	return unite(m.arrivals, func(a *Arrival) Set {
		if a.kind != Transfer {
			return nil
		}
		return a.keys
	})
}

// Begin takes an authentic ticket; that of an offer or an answer only after its end mark. It returns an
// arrival, for which the caller must call End, or else the reply.
func (m *Machine) Begin(now time.Duration, t *Ticket) (*Arrival, Reply) {
	m.advance(now)
	switch {
	case t.Group != m.options.Group || t.Sender == m.options.Self:
		return nil, Invalid
	case t.Receiver != m.options.Self || m.hasLeft:
		return nil, Gone
	case t.Placement != m.placement:
		return nil, Retry
	}
	p := m.peer(t.Sender)
	p.Version, p.seenAt, p.isLeaving = Version2, now, p.isLeaving || t.IsLeaving
	m.clock = max(m.clock, t.Time)
	switch {
	case t.Kind == Offer:
		return nil, m.takeOffer(p, t)
	case t.Kind == Answer:
		return nil, m.takeAnswer(p, t)
	case t.Kind == Copy || t.Copy != 0:
		// A member of regfast 0.3 trusts the reply OK to a first copy, and then sends only the entries that have changed.
		return nil, Gone
	case t.Echo != p.ownNonce || t.Number <= p.in.begun:
		return nil, Gone
	case t.Kind == Transfer && (len(p.in.expected) == 0 || now < m.receiveAt), t.Kind == Sample && !m.isOnTrial:
		return nil, Gone
	case t.Kind == Transfer:
		return m.beginTransfer(p, t), OK
	}
	return m.beginSample(p, t), OK
}

func (m *Machine) beginTransfer(p *peer, t *Ticket) *Arrival {
	m.cancelArrival(p)

	// The member's own labels can be compared only while no request changes them.
	p.in.stopped = p.in.stopped.union(t.Ranges.intersect(m.held))
	m.admit()
	unavailable := m.host.Busy(t.Ranges).union(m.sending()).union(m.arriving())
	m.noteUses()
	labels := t.Labels.without(unavailable)
	p.in.stopped = p.in.stopped.minus(labels.keys())

	beaten, conflicts := m.compare(labels)
	a := m.arrive(p, t, labels.keys().minus(beaten))
	a.labels, a.beaten, a.conflicts = labels, beaten, conflicts
	return a
}

// compare returns the arriving keys that lose against the member's own, and those whose winner may lack writes.
func (m *Machine) compare(labels Labels) (beaten, conflicts Set) {
	m.labels.eachOverlap(labels, func(r Range, own, arriving Label) {
		winner, loser := arriving, own
		if !arriving.beats(own) {
			winner, loser, beaten = own, arriving, beaten.Add(r)
		}
		if !loser.isPartOf(winner) {
			conflicts = conflicts.Add(r)
		}
	})
	return beaten, conflicts
}

func (m *Machine) beginSample(p *peer, t *Ticket) *Arrival {
	m.cancelArrival(p)
	if p == m.sampler {
		m.hasSample = true
	}
	return m.arrive(p, t, t.Ranges.minus(m.kept).minus(m.arriving()).minus(m.host.Busy(t.Ranges)))
}

func (m *Machine) arrive(p *peer, t *Ticket, keys Set) *Arrival {
	m.forget(keys)
	m.takeFromSamples(keys)
	a := &Arrival{kind: t.Kind, sender: p, number: t.Number, keys: keys, failed: map[uint64]bool{}, progressAt: m.now}
	a.cleanup = m.clear(&Cleanup{Keys: m.keys(keys)})
	m.arrivals, p.in.arrival, p.in.begun = append(m.arrivals, a), a, t.Number
	return a
}

func (m *Machine) takeFromSamples(keys Set) {
	for _, a := range m.arrivals {
		if a.kind != Transfer {
			a.keys = a.keys.minus(keys)
		}
	}
}

func (m *Machine) hasExpired(a *Arrival) bool {
	if a.isReading {
		return m.isDue(a.progressAt + m.limit)
	}
	// The sender gets its keys back from an application that hangs.
	return m.isDue(a.progressAt + giveUpAfter*m.limit)
}

// cancel ends the matching arrivals, and drops their entries.
func (m *Machine) cancel(matches func(*Arrival) bool) {
	for _, a := range slices.Clone(m.arrivals) {
		if matches(a) {
			a.isCanceled = true
			m.finish(a, nil)
		}
	}
}

func (m *Machine) cancelArrival(p *peer) {
	m.cancel(func(a *Arrival) bool { return a == p.in.arrival })
}

// finish removes an arrival, and drops the entries of the keys that are not taken.
func (m *Machine) finish(a *Arrival, taken Set) {
	m.arrivals = slices.DeleteFunc(m.arrivals, func(other *Arrival) bool { return other == a })
	// Beaten entries are lost only if they are taken. Otherwise the ticket may be long outdated.
	m.reportConflict(a.conflicts.minus(a.beaten.minus(taken)))
	m.drop(a.keys.minus(taken))
	in := &a.sender.in
	in.arrival = nil
	if a.kind == Transfer {
		in.ended, in.taken, in.expected = a.number, taken, in.expected.minus(taken)
	}
}

// End reports whether an arrival has had its end mark, and returns the reply.
func (m *Machine) End(now time.Duration, a *Arrival, hasEndMark bool) Reply {
	m.advance(now)
	if a.isCanceled {
		return Retry
	}
	m.noteInstallation(a)
	p := a.sender
	if !hasEndMark || len(a.failed) > 0 && a.kind != Transfer {
		m.cancelArrival(p)
		return Retry
	}
	switch a.kind {
	case Transfer:
		m.take(a)
	case Sample:
		m.finish(a, nil)
		m.takeSample(p, a.hasEntries)
	}
	return OK
}

func (m *Machine) take(a *Arrival) {
	if len(a.failed) > MaxFailures || a.hasInstallError && !m.hasJoined {
		m.finish(a, nil)
		return
	}
	p, installed := a.sender, a.keys.minus(SetOf(a.failed))
	m.keep(a.labels.within(installed))
	// A conflict cannot be reported for keys that have moved on, so those stay with the sender.
	moved := a.conflicts.minus(m.kept.minus(m.sending()))
	m.finish(a, installed.union(a.beaten.minus(moved)))
	if len(p.in.taken) > 0 {
		m.hasJoined = true
		m.stats.Received++
		m.host.Log(Received, p.Member, p.in.taken)
	}
	m.admit()
}
