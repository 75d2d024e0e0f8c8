// SPDX-License-Identifier: MIT

package exclusive

// This file sends first copies and samples, whose keys are still served.

import (
	"slices"
	"time"
)

const copyLifetime = 3 // times the limit, from the end of the last announcement

// A sample ends when it has this many entries, or bytes in their values.
const (
	SampleEntries = 16
	SampleSize    = 1 << 20
)

type sentCopy struct {
	number      uint64
	keys        Set
	isInstalled bool
	expiry      time.Duration
}

func (c sentCopy) has(keys Set) bool { return c.isInstalled && c.keys.covers(keys) }

func (o *outbound) needsCopy() bool { return len(o.keys) == 0 && !o.copy.keys.covers(o.toCopy) }

// assignCopies decides which keys need first copies, and ends the copies that are no longer needed.
func (m *Machine) assignCopies() {
	for _, p := range m.peers {
		o := &p.out
		o.toCopy = nil
		o.wantsSample = o.wantsSample && m.now < p.in.offeredAt+m.window
		if m.view.Next != nil {
			o.copy.expiry = m.now + copyLifetime*m.limit
		} else if p.in.hasCopyFailed = false; m.now >= o.copy.expiry {
			o.copy = sentCopy{}
		}
		if o.message != nil && o.transfer == nil && len(o.keys) > 0 {
			// The receiver may have changed the ring because it has the copy, and its reply may be on the way.
			o.message.deadline = min(o.message.deadline, m.now+m.limit/100)
			m.isDue(o.message.deadline)
		}
	}
	if m.view.Next == nil {
		return
	}
	for _, part := range m.view.Next.split(m.intact().intersect(m.owned)) {
		if p := m.byName[part.Name]; p != nil && p.Version == Version2 {
			p.out.toCopy = part.keys
		}
	}
}

// intact returns the held keys whose entries only requests can change.
func (m *Machine) intact() Set { return m.held.minus(m.sending()).minus(m.clearing()) }

func (m *Machine) startCopy(p *peer) {
	switch o := &p.out; {
	case !m.isDue(o.resumeAt):
	case o.wantsSample:
		o.wantsSample = false
		m.sendEntries(p, Ticket{Kind: Sample, Number: m.nextNumber(), Keys: m.keys(m.intact())})
	case o.needsCopy():
		m.note(true)
		o.copy = sentCopy{number: m.nextNumber(), keys: o.toCopy, expiry: o.copy.expiry}
		m.sendEntries(p, Ticket{Kind: Copy, Number: o.copy.number, Keys: m.keys(o.toCopy)})
	}
}

// copyReplied may trust the reply, because the receiver checks its copy when a transfer names it.
func (m *Machine) copyReplied(p *peer, message *Message, reply Reply) {
	if reply == OK {
		p.out.failures = 0
	} else {
		m.resumeLater(p)
	}
	switch {
	case message.Kind == Sample:
		p.out.wantsSample = false
	case reply == OK:
		p.out.copy.isInstalled = true
	default:
		p.out.copy = sentCopy{}
	}
}

func (m *Machine) note(isOn bool) {
	if isOn != m.isNoting {
		m.isNoting = isOn
		m.host.Note(isOn)
	}
}

// hasCopies reports whether the first copies for the announced changes are complete in both directions.
func (m *Machine) hasCopies() bool {
	if slices.ContainsFunc(m.peers, func(p *peer) bool { return len(p.out.toCopy) > 0 && !p.out.copy.has(p.out.toCopy) }) {
		return false
	}
	lacking := m.view.Next.keysOf(m.options.Self).minus(m.owned).minus(m.kept)
	for _, a := range m.arrivals {
		if a.isComplete {
			lacking = lacking.minus(a.keys)
		}
	}
	return !slices.ContainsFunc(m.view.Ring.split(lacking), func(p part) bool { return p.Version == Version2 })
}

// isCopying reports whether a first copy makes progress. Repetitions do not count, because they may never end.
func (m *Machine) isCopying() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool {
		return p.out.message != nil && p.out.message.Kind == Copy && p.out.failures == 0 ||
			p.in.arrival != nil && p.in.arrival.kind == Copy && !p.in.hasCopyFailed
	})
}
