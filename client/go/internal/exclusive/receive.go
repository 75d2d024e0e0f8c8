// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"time"
)

const senderLifetime = 10 // times the limit

// A sender is a member that has offered keys to this one.
type sender struct {
	Name
	number      uint64 // of its last offer
	isInstalled bool   // the transfer with that number
	expected    Set
	deadline    time.Duration // of the expectation
	heardAt     time.Duration
}

// An Arrival is a transfer or a copy whose entries are being installed.
type Arrival struct {
	kind       Kind
	sender     Name
	number     uint64
	keys       Set      // whose entries are wanted
	cleanup    *Cleanup // of their old entries
	deadline   time.Duration
	isComplete bool
	isCanceled bool
}

// IsReady reports whether the old entries are gone. Wait for that before Wants and End.
func (a *Arrival) IsReady() bool { return a.cleanup.isDone || a.isCanceled }

// Wants reports whether an entry should be installed. No cleanup may start between the two.
func (a *Arrival) Wants(position uint64) bool { return !a.isCanceled && a.keys.Contains(position) }

func (m *Machine) expected() Set { return unite(m.senders, func(s *sender) Set { return s.expected }) }

func (m *Machine) arriving(kind Kind) Set {
	return unite(m.arrivals, func(a *Arrival) Set {
		if a.kind != kind || a.isComplete {
			return nil
		}
		return a.keys
	})
}

// sender returns nil for a member that has made no offer.
func (m *Machine) sender(name Name) *sender {
	if i := slices.IndexFunc(m.senders, func(s *sender) bool { return s.Name == name }); i >= 0 {
		return m.senders[i]
	}
	return nil
}

// Begin takes an authentic ticket. It returns an arrival, for which the caller must call End, or else the
// reply.
func (m *Machine) Begin(now time.Duration, t *Ticket) (*Arrival, Reply) {
	m.advance(now)
	s := m.sender(t.Sender)
	if s != nil {
		s.heardAt = now
	}
	switch {
	case t.Group != m.group:
		return nil, Invalid
	case t.Receiver != m.self || m.hasLeft:
		return nil, Gone
	case t.Placement != m.placement:
		return nil, Retry
	case t.Kind == Offer:
		return nil, m.accept(s, t)
	case t.Kind == Copy:
		return m.beginCopy(s, t)
	case s == nil || t.Number != s.number:
		return nil, Gone
	case s.isInstalled:
		return nil, OK
	}
	return m.beginTransfer(t)
}

func (m *Machine) accept(s *sender, t *Ticket) Reply {
	if s != nil && t.Number <= s.number || !t.Ranges.overlaps(m.owned) {
		return Retry
	}
	if s == nil {
		s = &sender{}
		m.senders = append(m.senders, s)
	}
	*s = sender{Name: t.Sender, number: t.Number, expected: t.Ranges, deadline: m.now + m.limit, heardAt: m.now}
	return OK
}

func (m *Machine) beginTransfer(t *Ticket) (*Arrival, Reply) {
	isInTheWay := func(a *Arrival) bool { return a.kind == Transfer && a.sender != t.Sender && a.keys.overlaps(t.Ranges) }
	isBase := func(a *Arrival) bool {
		return a.isComplete && a.sender == t.Sender && a.number == t.Copy && a.keys.covers(t.Ranges)
	}
	wanted := t.Ranges.minus(m.overdue()) // to wait for those could cost the state of all others
	if slices.ContainsFunc(m.arrivals, isInTheWay) || m.clearing().minus(m.resetting()).overlaps(wanted) ||
		t.Copy != 0 && !slices.ContainsFunc(m.arrivals, isBase) {
		return nil, Retry
	}
	m.cancel(func(a *Arrival) bool { return !a.isComplete && (a.sender == t.Sender || a.keys.overlaps(t.Ranges)) })

	heldTwice := m.held.union(m.resetting()).intersect(t.Ranges)
	m.reset(heldTwice, Conflict)
	keys := wanted.minus(heldTwice)
	for _, r := range m.receivers {
		if r.transfer != nil {
			r.transfer.away = r.transfer.away.minus(keys)
		}
	}
	return m.arrive(t, keys), OK
}

func (m *Machine) beginCopy(s *sender, t *Ticket) (*Arrival, Reply) {
	isEarlier := func(a *Arrival) bool { return a.kind == Copy && a.sender == t.Sender }
	isNewer := func(a *Arrival) bool { return isEarlier(a) && a.number >= t.Number }
	if s != nil && s.number >= t.Number || slices.ContainsFunc(m.arrivals, isNewer) {
		return nil, Retry
	}
	keys := t.Ranges.minus(m.held).minus(m.clearing()).minus(m.sending()).minus(m.arriving(Transfer))
	m.cancel(isEarlier)
	return m.arrive(t, keys), OK
}

func (m *Machine) arrive(t *Ticket, keys Set) *Arrival {
	m.takeFromCopies(keys)
	a := &Arrival{kind: t.Kind, sender: t.Sender, number: t.Number, keys: keys, deadline: m.now + m.limit}
	a.cleanup = m.clear(&Cleanup{Keys: Keys{m.placement, keys, t.Changed}})
	m.arrivals = append(m.arrivals, a)
	return a
}

func (m *Machine) takeFromCopies(keys Set) {
	for _, a := range m.arrivals {
		if a.kind == Copy {
			a.keys = a.keys.minus(keys)
		}
	}
}

// cancel ends the matching arrivals and copies, and drops their entries.
func (m *Machine) cancel(matches func(*Arrival) bool) {
	m.arrivals = slices.DeleteFunc(m.arrivals, func(a *Arrival) bool {
		if a.isCanceled = matches(a); a.isCanceled {
			m.drop(a.keys)
		}
		return a.isCanceled
	})
}

// End reports whether all entries of an arrival have been installed, and returns the reply.
func (m *Machine) End(now time.Duration, a *Arrival, isComplete bool) Reply {
	m.advance(now)
	isThis := func(other *Arrival) bool { return other == a }
	if !isComplete || a.isCanceled {
		m.cancel(isThis)
		return Retry
	}
	if a.kind == Copy {
		a.isComplete, a.deadline = true, now+copyLifetime*m.limit
		return OK
	}
	m.arrivals = slices.DeleteFunc(m.arrivals, isThis)
	m.hold(m.held.union(a.keys))
	if s := m.sender(a.sender); s != nil && s.number == a.number {
		s.isInstalled, s.expected = true, nil
	}
	return OK
}

// expire ends what the receiver has waited for, or kept, for too long.
func (m *Machine) expire() {
	m.cancel(func(a *Arrival) bool { return m.isDue(a.deadline) || a.isComplete && len(a.keys) == 0 })
	m.senders = slices.DeleteFunc(m.senders, func(s *sender) bool {
		state := m.view.find(s.Name).State
		if state == Failed && s.expected != nil {
			m.addOrphans(s.expected, Crash)
			m.cancel(func(a *Arrival) bool { return a.sender == s.Name })
		}
		if s.expected != nil && (m.view.hasDeparted(s.Name) || m.isDue(s.deadline)) {
			s.expected = nil
		}
		return state != Running && m.now-s.heardAt > senderLifetime*m.limit
	})
}
