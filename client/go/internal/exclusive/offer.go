// SPDX-License-Identifier: MIT

package exclusive

// This file sends offers, and takes their answers. An offer also carries a question, or asks for a sample.

import (
	"slices"
	"time"
)

const (
	firstPause = 2 * time.Millisecond
	replyTime  = 5 // intervals, for an offer or an answer
)

// A Message is a ticket on its way to an address.
type Message struct {
	Ticket
	To string

	deadline time.Duration
}

// outbound is what a member asks of a peer, and sends to it.
type outbound struct {
	offer        *Message // that is being sent, or nil
	offerNumber  uint64   // of the last one
	offered      Set      // by the last one
	withdrawn    uint64   // no offer up to this number counts as accepted
	offerAt      time.Duration
	refusals     int           // of offers, since the last success
	expectsUntil time.Duration // the peer may expect keys until then
	reply        Reply         // to the last offer
	silentSince  time.Duration // its last answer, or when none was needed

	answered   uint64 // the number in its last answer
	nonce      uint64 // of the peer
	isProven   bool   // it has answered from its address since the last message with entries
	isAccepted bool   // by that answer
	awaited    Set

	question question

	owed         Set     // the keys that it owns; they are offered even while they go elsewhere, so that it waits for them
	keys         Set     // that it should get, apart from those in transfers
	stopped      Set     // those of them that the next transfer will have, once they are idle
	batchShare   float64 // of all positions, for the next batch; 0 before the first one
	lastTransfer uint64  // the number of the last one
	isGathering  bool
	idleBy       time.Duration
	retries      []Set // those of the keys that it has not taken, oldest first
	failures     int   // of messages with entries, since the last success
	resumeAt     time.Duration
	obstacle     Cause // of the last failure
	stuckSince   time.Duration

	message     *Message  // with entries, that is being sent, or nil
	transfer    *transfer // until its outcome is known, or nil
	wantsSample bool
}

// pause doubles with each failure.
func pause(failures int, longest time.Duration) time.Duration {
	return min(firstPause<<min(failures, 16), longest)
}

func (m *Machine) nextNumber() uint64 {
	m.number++
	return m.number
}

func (m *Machine) send(p *peer, addr string, t Ticket, timeout time.Duration) *Message {
	t.Placement, t.Group = m.placement, m.options.Group
	t.Sender, t.Receiver, t.Addr = m.options.Self, p.Name, m.addr()
	t.Nonce, t.Time, t.IsLeaving = p.ownNonce, m.tick(), m.isLeaving
	message := &Message{Ticket: t, To: addr, deadline: m.now + timeout}
	m.isDue(message.deadline)
	m.host.Send(message)
	return message
}

func (m *Machine) abort(message **Message) {
	if *message != nil {
		m.host.Abort(*message)
		*message = nil
	}
}

func (m *Machine) sendOffers() {
	for _, p := range m.peers {
		o := &p.out
		if o.offer != nil && m.isDue(o.offer.deadline) {
			m.abort(&o.offer)
			m.offerReplied(p, NoReply)
		}
		if !m.needsAnswer(p) {
			o.silentSince, o.offerAt, o.refusals, o.isProven = m.now, 0, 0, false
			continue
		}
		keys := o.owed.union(o.keys).union(o.transfer.ranges())
		if o.offer == nil && (o.mustAnnounce(keys) || m.isDue(o.offerAt)) {
			m.sendOffer(p, keys)
		}
	}
}

// mustAnnounce reports whether keys need an offer at once. While a transfer is being sent, only new ones do,
// because an offer follows it. Otherwise each batch would cost two offers.
func (o *outbound) mustAnnounce(keys Set) bool {
	if o.transfer != nil && o.message != nil {
		return !o.offered.covers(keys)
	}
	return !slices.Equal(keys, o.offered)
}

func (m *Machine) needsAnswer(p *peer) bool {
	o := &p.out
	if p.Version != Version2 {
		return false
	}
	hasEntries := len(o.keys)+len(o.owed) > 0 || o.transfer != nil || o.message != nil || o.wantsSample
	return m.addr() != "" && (hasEntries || m.mustWithdraw(p) || m.standsBy(p) || o.question.isOpen() || p == m.sampler)
}

// mustWithdraw reports whether a peer may still wait for an offer without keys, which ends the exchange.
func (m *Machine) mustWithdraw(p *peer) bool {
	return m.now < p.out.expectsUntil && !p.hasDeparted()
}

func (m *Machine) sendOffer(p *peer, keys Set) {
	o := &p.out
	t := Ticket{Kind: Offer, Number: m.nextNumber(), Keys: m.keys(keys), IsForAnyone: p == m.heir}
	t.WantsSample, t.IsStandby = p == m.sampler && !m.hasSample, m.standsBy(p)
	if o.question.isOpen() {
		t.Asked = m.asked
	}
	if o.transfer != nil {
		t.Transfer, t.HasEnded = o.transfer.number, o.message == nil
	}
	if len(keys) > 0 {
		o.expectsUntil = m.now + m.limit
	} else {
		o.isAccepted, o.withdrawn = false, t.Number
	}
	o.offerNumber, o.offered, o.offerAt = t.Number, keys, m.now+m.interval
	if o.question.isOpen() && len(keys) == 0 {
		// After a crash all members ask each other, so an early repetition only adds load.
		o.offerAt += m.interval / 2
	}
	o.offer = m.send(p, p.Addr, t, replyTime*m.interval)
}

// Replied reports the end of a message. It ignores one that has been aborted.
func (m *Machine) Replied(now time.Duration, message *Message, reply Reply) {
	m.advance(now)
	switch p := m.byName[message.Receiver]; {
	case p == nil:
	case message == p.in.answer:
		p.in.answer = nil
	case message == p.out.offer:
		p.out.offer = nil
		m.offerReplied(p, reply)
	case message == p.out.message:
		p.out.message = nil
		m.entriesReplied(p, reply)
	}
}

func (m *Machine) offerReplied(p *peer, reply Reply) {
	o := &p.out
	o.reply = reply
	if reply != OK && reply != Retry {
		m.stats.MessagesFailed++
	}
	if reply != OK {
		o.isProven = false
		m.offerSoon(p)
	}
}

// offerSoon keeps the pause short, because requests for the keys wait meanwhile.
func (m *Machine) offerSoon(p *peer) {
	p.out.offerAt = min(p.out.offerAt, m.now+pause(p.out.refusals, m.interval/4))
	p.out.refusals++
}

func (m *Machine) takeAnswer(p *peer, t *Ticket) Reply {
	o := &p.out
	if t.Echo != p.ownNonce || t.Addr != p.Addr || t.Number <= o.answered || t.Number > o.offerNumber {
		return Gone
	}
	m.takeClaims(p, t)
	if o.transfer != nil && t.Nonce != o.nonce { // it has forgotten this member, and so the outcome
		m.giveUpTransfer(p)
	} else if o.transfer != nil && t.Transfer == o.transfer.number {
		m.conclude(p, t.Ranges)
	}
	if o.message != nil && t.Arriving == o.message.Number {
		o.message.deadline = m.now + m.limit
	}
	o.answered, o.nonce, o.silentSince = t.Number, t.Nonce, m.now
	o.isProven, o.isAccepted, o.awaited = true, t.IsAccepted && t.Number > o.withdrawn, t.Awaited
	if !t.IsAccepted {
		o.retries = nil // it takes no keys now, so the failed ones need not go last
	}
	if t.Number == o.offerNumber && len(o.offered) == 0 {
		o.expectsUntil = 0
	}
	if !t.IsAccepted && len(o.keys) > 0 || o.transfer != nil && o.message == nil {
		m.offerSoon(p)
	} else {
		o.refusals = 0
	}
	return OK
}
