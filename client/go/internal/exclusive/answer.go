// SPDX-License-Identifier: MIT

package exclusive

// This file takes offers, and answers them.

import "time"

// MaxAwaited bounds the keys that an answer lists as awaited.
const MaxAwaited = 1024

// lingerTime is the number of intervals for which a receiver waits for a silent sender before it leaves.
const lingerTime = 10

// inbound is what a peer asks of this member, and sends to it.
type inbound struct {
	offerNumber uint64  // of its last offer
	offer       *Ticket // until it is answered
	isStandby   bool    // by its last offer
	offeredAt   time.Duration
	answer      *Message      // that is being sent, or nil
	neededUntil time.Duration // it may still send a transfer, or ask for the outcome of one
	expected    Set
	stopped     Set // those of them that are held here too, and were busy when they arrived

	begun   uint64   // no message with entries may begin under this number or a lower one
	arrival *Arrival // that is incomplete, or nil
	ended   uint64   // the number of its last transfer that has an outcome
	taken   Set      // from that transfer
}

func (m *Machine) expected() Set { return unite(m.peers, func(p *peer) Set { return p.in.expected }) }

func (m *Machine) accepts(t *Ticket) bool {
	return !m.isLeaving && (t.IsForAnyone || t.Ranges.overlaps(m.owned))
}

func (m *Machine) takeOffer(p *peer, t *Ticket) Reply {
	in := &p.in
	if t.Number <= in.offerNumber {
		return Retry
	}
	in.offerNumber, in.offeredAt, in.expected = t.Number, m.now, nil
	if m.accepts(t) {
		in.expected = t.Ranges
	}
	if len(in.expected) > 0 || t.Transfer != 0 {
		in.neededUntil = m.now + lingerTime*m.interval
	} else if len(t.Ranges) == 0 {
		in.neededUntil = 0
	}
	if t.HasEnded && t.Transfer > in.begun { // it must not begin late, because its outcome is final
		m.cancelArrival(p)
		in.begun, in.ended, in.taken = t.Transfer, t.Transfer, nil
	}
	if t.Transfer == in.ended {
		in.expected = in.expected.minus(in.taken)
	}
	if p.State != Running && p.Addr != t.Addr {
		p.Addr, p.out.isProven = t.Addr, false
	}
	in.offer, in.isStandby, p.out.wantsSample = t, t.IsStandby, t.WantsSample
	return OK
}

// sendAnswers repeats nothing, because the peer repeats its offer.
func (m *Machine) sendAnswers() {
	for _, p := range m.peers {
		in := &p.in
		if in.answer != nil && m.isDue(in.answer.deadline) {
			m.abort(&in.answer)
		}
		if in.offer == nil || in.answer != nil {
			continue
		}
		t := Ticket{Kind: Answer, Number: in.offer.Number, Echo: in.offer.Nonce}
		t.Claimed, t.Coverage = m.claim(in.offer.Asked)
		if len(in.expected) > 0 && m.now >= m.receiveAt {
			t.IsAccepted, t.Awaited = true, m.host.Awaited().intersect(in.expected)
		}
		if in.offer.Transfer == in.ended {
			t.Transfer, t.Ranges = in.ended, in.taken
		}
		if in.arrival != nil {
			t.Arriving = in.arrival.number
		}
		in.answer, in.offer = m.send(p, in.offer.Addr, t, replyTime*m.interval), nil
	}
}

// expire ends what the receiver has waited for, or kept, for too long.
func (m *Machine) expire() {
	m.cancel(m.hasExpired)
	for _, p := range m.peers {
		in := &p.in
		switch {
		case len(in.expected) == 0:
		case p.hasDeparted() && m.isDue(in.offeredAt+m.window): // a returning member may still be listed as failed
			if p.State == Failed {
				m.addMissing(in.expected, Crash, 0)
			}
			in.expected = nil
		case m.isDue(in.offeredAt + m.limit):
			in.expected = nil
		}
		in.stopped = in.stopped.intersect(in.expected)
	}
}
