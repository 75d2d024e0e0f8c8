// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"time"
)

const (
	maxReceivers         = 16
	firstPause, maxPause = 2 * time.Millisecond, 250 * time.Millisecond
	copyLifetime         = 3 // times the limit
)

// A Message is a ticket on its way to an address. Unless it is an offer, the entries of its keys follow.
type Message struct {
	Ticket
	Addr     string
	Failures int // of the messages for this receiver, since the last success

	deadline time.Duration
}

// A receiver is a member that gets keys or copies from this one.
type receiver struct {
	Member
	message  *Message  // that is being sent, or nil
	transfer *transfer // from the reply to an offer until the keys are dropped, or nil
	copy     sentCopy
	failures int
	resumeAt time.Duration
	isWanted bool // in this step
}

func (r *receiver) isActive() bool { return r.message != nil || r.transfer != nil }

type transfer struct {
	number   uint64
	copy     uint64 // that the first attempt may build on
	keys     Set
	away     Set  // those of the keys that have not come back
	isIdle   bool // their requests have finished
	idleBy   time.Duration
	deadline time.Duration
}

type sentCopy struct {
	number      uint64
	keys        Set
	isInstalled bool
	expiry      time.Duration
}

func (c sentCopy) has(keys Set) bool { return c.isInstalled && c.keys.covers(keys) }

func (m *Machine) sending() Set {
	return unite(m.receivers, func(r *receiver) Set {
		if r.transfer == nil {
			return nil
		}
		return r.transfer.away
	})
}

// give sends the messages that are due.
func (m *Machine) give() {
	for _, r := range m.receivers {
		r.isWanted = false
		if r.transfer != nil {
			m.continueTransfer(r)
		} else if r.message != nil && m.isDue(r.message.deadline) {
			m.abort(r)
			m.pause(r)
		}
		if len(r.copy.keys) > 0 && m.isDue(r.copy.expiry) {
			r.copy = sentCopy{}
		}
	}
	for _, p := range m.view.Ring.split(m.held.minus(m.owned)) {
		m.offer(p)
	}
	for _, p := range m.announced() {
		if r := m.receiver(p.Member); !r.copy.keys.covers(p.keys) && m.isFree(r) {
			m.note(true)
			m.number++
			r.copy = sentCopy{number: m.number, keys: p.keys, expiry: m.now + copyLifetime*m.limit}
			m.send(r, Ticket{Kind: Copy, Number: m.number, Keys: m.keys(p.keys)}, m.now+m.limit)
		}
	}
	m.receivers = slices.DeleteFunc(m.receivers, func(r *receiver) bool {
		return !r.isWanted && !r.isActive() && len(r.copy.keys) == 0
	})
	m.note(slices.ContainsFunc(m.receivers, func(r *receiver) bool {
		return len(r.copy.keys) > 0 || r.transfer != nil && r.transfer.copy != 0
	}))
}

func (m *Machine) offer(p part) {
	if !p.IsExclusive {
		m.stop(p.keys)
		m.drop(p.keys)
		m.host.Gave(p.Member, p.keys, "it has no exclusive handover")
		return
	}
	r := m.receiver(p.Member)
	if r.message != nil && r.message.Kind == Copy {
		// The receiver may have changed the ring because it has the copy, and its reply may be on the way.
		r.message.deadline = min(r.message.deadline, m.now+m.limit/100)
		m.isDue(r.message.deadline)
	}
	if m.isFree(r) {
		m.number++
		m.send(r, Ticket{Kind: Offer, Number: m.number, Keys: m.keys(p.keys)}, m.now+m.limit/5)
	}
}

// announced returns the keys that need first copies.
func (m *Machine) announced() []part {
	if m.view.Next == nil {
		return nil
	}
	parts := m.view.Next.split(m.held.intersect(m.owned))
	return slices.DeleteFunc(parts, func(p part) bool { return p.Name == m.self || !p.IsExclusive })
}

func (m *Machine) note(isOn bool) {
	if isOn != m.isNoting {
		m.isNoting = isOn
		m.host.Note(isOn)
	}
}

func (m *Machine) receiver(member Member) *receiver {
	i := slices.IndexFunc(m.receivers, func(r *receiver) bool { return r.Name == member.Name })
	if i < 0 {
		i, m.receivers = len(m.receivers), append(m.receivers, &receiver{})
	}
	r := m.receivers[i]
	r.Member, r.isWanted = member, true
	return r
}

// isFree reports whether an offer or a copy may be sent to a receiver now.
func (m *Machine) isFree(r *receiver) bool {
	active := 0
	for _, other := range m.receivers {
		if other.isActive() {
			active++
		}
	}
	return !r.isActive() && active < maxReceivers && m.isDue(r.resumeAt)
}

func (m *Machine) send(r *receiver, t Ticket, deadline time.Duration) {
	t.Group, t.Sender, t.Receiver = m.group, m.self, r.Name
	r.message = &Message{Ticket: t, Addr: r.Addr, Failures: r.failures, deadline: deadline}
	m.host.Send(r.message)
}

func (m *Machine) abort(r *receiver) {
	if r.message == nil {
		return
	}
	if r.message.Kind == Copy {
		r.copy = sentCopy{}
	}
	m.host.Abort(r.message)
	r.message = nil
}

func (m *Machine) pause(r *receiver) {
	r.resumeAt = m.now + min(firstPause<<min(r.failures, 16), maxPause)
	r.failures++
}

// Replied reports the end of a message. It ignores one that has been aborted.
func (m *Machine) Replied(now time.Duration, message *Message, reply Reply) {
	m.advance(now)
	i := slices.IndexFunc(m.receivers, func(r *receiver) bool { return r.message == message })
	if i < 0 {
		return
	}
	r := m.receivers[i]
	r.message = nil
	if reply != OK {
		m.pause(r)
		if message.Kind == Copy {
			r.copy = sentCopy{}
		} else if message.Kind == Transfer && reply == Gone {
			m.endTransfer(r, "it no longer takes the transfer")
		}
		return
	}
	r.failures = 0
	switch message.Kind {
	case Offer:
		keys := message.Ranges.intersect(m.held)
		r.transfer = &transfer{number: message.Number, keys: keys, away: keys, idleBy: now + m.limit/2, deadline: now + m.limit}
		if len(keys) > 0 && r.copy.has(keys) {
			r.transfer.copy = r.copy.number
		}
		m.stop(keys)
	case Transfer:
		m.endTransfer(r, "")
	case Copy:
		r.copy.isInstalled = true
	}
}

func (m *Machine) continueTransfer(r *receiver) {
	t := r.transfer
	switch {
	case m.view.hasDeparted(r.Name):
		m.endTransfer(r, "it has left or failed")
	case m.isDue(t.deadline):
		m.endTransfer(r, "the time limit has passed")
	case r.message == nil && m.awaitRequests(r) && m.isDue(r.resumeAt):
		ticket := Ticket{Kind: Transfer, Number: t.number, Copy: t.copy, Keys: m.keys(t.keys)}
		if t.copy != 0 {
			ticket.Changed, t.copy = m.host.Noted(), 0
		}
		m.send(r, ticket, t.deadline)
	}
}

// awaitRequests reports whether the entries of a transfer can be packed. After half the limit it leaves out
// the keys whose requests ignore their cancellation, so that they do not cost the state of all others.
func (m *Machine) awaitRequests(r *receiver) bool {
	t := r.transfer
	if t.isIdle {
		return true
	}
	if busy := m.host.Busy(t.away); len(busy) > 0 {
		if !m.isDue(t.idleBy) {
			return false
		}
		t.keys, t.away = t.keys.minus(busy), t.away.minus(busy)
		for _, key := range busy {
			m.drop(Set{key}).isOverdue = true
		}
		m.host.Gave(r.Member, busy, "their requests have not finished")
	}
	t.isIdle = true
	return true
}

// endTransfer never takes the keys back, because the receiver may be serving them.
func (m *Machine) endTransfer(r *receiver, problem string) {
	m.abort(r)
	m.drop(r.transfer.away)
	m.host.Gave(r.Member, r.transfer.keys, problem)
	r.transfer = nil
}

// hasCopies reports whether the first copies for the announced changes are complete in both directions.
func (m *Machine) hasCopies() bool {
	for _, p := range m.announced() {
		if !slices.ContainsFunc(m.receivers, func(r *receiver) bool { return r.Name == p.Name && r.copy.has(p.keys) }) {
			return false
		}
	}
	lacking := m.view.Next.keysOf(m.self).minus(m.owned).minus(m.held)
	for _, a := range m.arrivals {
		if a.isComplete {
			lacking = lacking.minus(a.keys)
		}
	}
	return !slices.ContainsFunc(m.view.Ring.split(lacking), func(p part) bool { return p.IsExclusive })
}
