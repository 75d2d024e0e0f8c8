// SPDX-License-Identifier: MIT

package exclusive

// This file carries the messages of the simulation.

import (
	"slices"
	"time"
)

// A stream is a message on its way. Its ticket is sent before its entries are packed.
type stream struct {
	*Message
	sender, receiver *member
	duration         time.Duration // of its entries
	entries          [keyCount]*write
	hugeKey          int
	isPacked         bool
	breaksAt         int // the key in whose place it breaks off; the end mark counts as keyCount
}

func (s *stream) isConnected() bool {
	from, to := s.sender, s.receiver
	return !to.isDead && from.now >= max(from.isolatedEnd, to.isolatedEnd, from.links[[2]*member{from, to}])
}

func (m *member) Abort(message *Message) { m.isAborted[message] = true }

// Send may deliver a message late, twice or in part. Its call may fail although the message arrives.
func (m *member) Send(message *Message) {
	m.check(!message.IsAccepted || m.now >= m.machine.receiveAt, "an answer invites a transfer that would be refused")
	s := &stream{Message: message, sender: m, hugeKey: noKey, breaksAt: keyCount + 1}
	s.receiver = m.members[slices.IndexFunc(m.members, func(o *member) bool { return o.addr == message.To })]
	if m.hasTrouble() {
		s.breaksAt = m.IntN(keyCount + 1)
	}
	if message.Kind.HasEntries() {
		if s.duration = m.transferTime; m.hasTrouble() {
			s.duration += drainDelay * 3 / 2
		}
		m.after(m.delay(), m.watcher, s.pack)
	}
	latency := m.delay()
	if len(message.Asked) > 0 && m.IntN(2) == 0 {
		latency += m.questionDelay
	}
	if m.hasTrouble() {
		latency += m.between(0, 60*hop)
		s.reply(NoReply, 10*hop)
	}
	if !s.isConnected() {
		if m.IntN(2) == 0 { // otherwise the call hangs
			s.reply(NoReply, m.delay())
		}
		return
	}
	m.after(latency, s.receiver.watcher, s.arrive)
	if m.hasTrouble() {
		m.after(latency+m.between(0, 2*limit), s.receiver.watcher, s.arrive)
	}
}

func (s *stream) pack() {
	m, result := s.sender, Packing{HasFailed: s.sender.hasTrouble()}
	for key, last := range m.entries {
		if last == nil || !s.Has(positionOf(key)) {
			continue
		}
		result.Entries++
		if s.entries[key] = last; key == m.hugeKey {
			s.hugeKey, result.Oversized = key, pointOf(key)
		}
	}
	if s.isPacked = true; !m.machine.Packed(s.Message, result) {
		s.breaksAt = m.IntN(keyCount + 1)
	}
}

func (s *stream) reply(reply Reply, wait time.Duration) {
	m := s.sender
	if m.hasTrouble() {
		reply = NoReply
	}
	m.after(wait, m.watcher, func() {
		m.machine.Replied(m.now, s.Message, reply)
		m.step()
	})
}

func (s *stream) arrive() {
	m, ticket := s.receiver, s.Ticket
	if !ticket.Kind.HasEntries() && s.breaksAt <= keyCount {
		s.reply(NoReply, m.delay())
		return
	}
	if ticket.Version == Version1 {
		ticket.Time, ticket.IsLeaving = 0, false
	}
	a, reply := m.machine.Begin(m.now, &ticket)
	if m.step(); a == nil {
		s.reply(reply, m.delay())
		return
	}
	m.until(m.watcher, a.IsReady, forever, func() {
		a.Reading(m.now, true)
		m.until(m.watcher, func() bool { return s.isPacked || a.isCanceled }, forever, func() { s.install(a, 0) })
	})
}

func (s *stream) install(a *Arrival, key int) {
	m := s.receiver
	// A short message is in the receiver's buffer already.
	if s.duration > 0 && !s.isConnected() {
		return // it stalls
	}
	isBroken := key == s.breaksAt || s.duration > 0 && (s.sender.isDead || s.sender.isAborted[s.Message])
	if isBroken || key == keyCount {
		reply := m.machine.End(m.now, a, !isBroken)
		if m.step(); reply == OK && s.Copy != 0 {
			m.copiesUsed++
		}
		s.reply(reply, m.delay())
		return
	}
	if position := positionOf(key); key == s.hugeKey {
		a.Skip(position)
	} else if s.entries[key] != nil && a.Wants(position) {
		m.check(m.entries[key] == nil, "an entry is installed beside an old one")
		isStored := !m.isBroken && key != m.badKey && m.IntN(100) >= m.installErrors
		if a.Installed(m.now, position, isStored); isStored {
			m.entries[key] = s.entries[key]
		}
	}
	a.Reading(m.now, true)
	m.after((s.duration+m.delay())/keyCount, m.watcher, func() { s.install(a, key+1) })
}
