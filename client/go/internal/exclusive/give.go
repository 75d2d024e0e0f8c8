// SPDX-License-Identifier: MIT

package exclusive

// This file sends transfers, and concludes them.

import (
	"cmp"
	"slices"
)

const (
	maxReceivers = 16 // of messages with entries at one time

	// These bound the halving of transfers that keep breaking off.
	maxRetries    = 64
	minRetryShare = 1.0 / (1 << 20)
)

// A transfer has keys that stay stopped, with their labels, until its outcome is known.
type transfer struct {
	number   uint64
	keys     Set
	time     uint64 // in its ticket
	isSealed bool   // it has got its end mark, so the receiver may be serving the keys
	isEmpty  bool   // the keys have no entries
	obstacle Cause  // explains the keys that are not taken
}

func (t *transfer) ranges() Set {
	if t == nil {
		return nil
	}
	return t.keys
}

func (m *Machine) sending() Set {
	transfers := make([]Set, 0, 2*maxReceivers)
	for _, p := range m.peers {
		if t := p.out.transfer; t != nil {
			transfers = append(transfers, t.keys)
		}
	}
	return m.sendingMemo.get(func() Set { return unite(transfers, func(keys Set) Set { return keys }) }, transfers...)
}

// give starts the messages with entries that are due.
func (m *Machine) give() {
	for _, p := range m.peers {
		m.supervise(p)
	}
	m.chooseHeir()
	m.assignKeys()
	active := 0
	for _, p := range m.peers {
		m.superviseSample(p)
		if p.out.isActive() {
			active++
		}
	}
	// The receivers take turns, so that none waits for all batches of the others.
	byTurn := func(a, b *peer) int { return cmp.Compare(a.out.lastTransfer, b.out.lastTransfer) }
	for _, p := range slices.SortedStableFunc(slices.Values(m.peers), byTurn) {
		o := &p.out
		wasActive := o.isActive()
		if !o.isProven || o.message != nil || o.transfer != nil || !wasActive && active >= maxReceivers {
			continue
		}
		if o.isAccepted {
			m.startTransfer(p)
		}
		if !o.isActive() {
			m.startSample(p)
		}
		if !wasActive && o.isActive() {
			active++
		}
	}
}

func (o *outbound) isActive() bool { return o.message != nil || o.isGathering }

// supervise ends a message without progress, and a transfer whose outcome will not become known.
func (m *Machine) supervise(p *peer) {
	o := &p.out
	if o.message != nil && m.isDue(o.message.deadline) {
		m.abort(&o.message)
		m.entriesReplied(p, NoReply)
	}
	switch t := o.transfer; {
	case t == nil:
	case p.hasDeparted():
		m.giveUpTransfer(p)
	case !t.isSealed && !m.isLeaving && !t.keys.overlaps(o.owed): // the move has been undone
		m.giveUpTransfer(p)
	case (p.State != Running || m.isLeaving) && m.isDue(o.silentSince+m.limit):
		m.giveUpTransfer(p)
	}
}

// assignKeys decides which keys each peer should get.
func (m *Machine) assignKeys() {
	for _, p := range m.peers {
		p.out.keys, p.out.owed = nil, nil
	}
	if !m.hasGivenUp() {
		m.distribute()
	}
	for _, p := range m.peers {
		o := &p.out
		o.stopped = o.stopped.intersect(o.keys)
		if len(o.keys) == 0 {
			o.batchShare = 0
		}
		o.isGathering = o.isGathering && o.isProven && o.isAccepted
		for i := range o.retries {
			o.retries[i] = o.retries[i].intersect(o.keys)
		}
		o.retries = slices.DeleteFunc(o.retries, func(keys Set) bool { return len(keys) == 0 })
	}
}

func (m *Machine) distribute() {
	sending := m.sending()
	split := func() []part { return m.view.Ring.split(m.kept.minus(m.owned)) }
	for _, part := range m.owedMemo.get(split, m.kept) {
		p := m.peer(part.Name)
		if p.out.owed = part.keys; m.heir == nil {
			m.assign(p, part.keys.minus(sending))
		}
	}
	if m.heir != nil {
		m.heir.out.keys = m.kept.minus(sending)
	}
}

func (m *Machine) assign(p *peer, keys Set) {
	if p.Version == NoHandover {
		m.lose(keys, LostToPlainMember, p.Member)
		m.drop(keys)
		return
	}
	p.out.keys = keys
}

// nextBatch returns further keys to stop. Those that the peer has not taken before come last.
func (m *Machine) nextBatch(p *peer) Set {
	o := &p.out
	fresh := o.keys.minus(o.stopped).minus(unite(o.retries, func(keys Set) Set { return keys }))
	if len(fresh) == 0 && len(o.retries) > 0 && m.isDue(o.resumeAt) {
		batch := o.retries[0]
		o.retries = o.retries[1:]
		return batch
	}
	if m.options.BatchBudget == 0 {
		return fresh
	}
	return m.takeBatch(o, fresh)
}

// startTransfer stops a batch, and sends its idle keys. The busy ones stay stopped, and follow later.
func (m *Machine) startTransfer(p *peer) {
	o := &p.out
	if !o.isGathering {
		if batch := m.nextBatch(p); len(batch) > 0 {
			o.stopped, o.isGathering, o.idleBy = o.stopped.union(batch), true, m.now+m.interval/10
			m.admit()
		}
	}
	busy := m.host.Busy(o.stopped).union(o.stopped.intersect(m.clearing()))
	if len(busy) > 0 && !m.isDue(o.idleBy) {
		return
	}
	keys := o.stopped.minus(busy)
	o.stopped, o.isGathering = busy, false
	if len(keys) > 0 {
		m.sendTransfer(p, keys)
	}
}

func (m *Machine) sendTransfer(p *peer, keys Set) {
	o := &p.out
	m.noteUses()
	t := Ticket{Kind: Transfer, Number: m.nextNumber(), Keys: m.keys(keys), Labels: m.labels.within(keys)}
	o.keys = o.keys.minus(keys)
	o.lastTransfer = t.Number
	m.sendEntries(p, t)
	o.transfer = &transfer{number: t.Number, keys: keys, time: o.message.Time, obstacle: Rejected}
}

func (m *Machine) sendEntries(p *peer, t Ticket) {
	t.Echo = p.out.nonce
	p.out.message, p.out.isProven = m.send(p, p.Addr, t, m.limit), false
}

// A Packing is the result of the application's pack function.
type Packing struct {
	Size      // of the entries that have been written
	HasFailed bool
	Oversized Set // the keys that have been marked, up to MaxFailures
}

// Packed reports whether a message with entries may get its end mark. Without one, the member knows that
// the receiver has taken nothing.
func (m *Machine) Packed(message *Message, result Packing) bool {
	p := m.byName[message.Receiver]
	if p == nil || p.out.message != message {
		return false
	}
	t := p.out.transfer
	switch {
	case t == nil:
		return !result.HasFailed
	case result.HasFailed:
		t.obstacle = PackFails
		return false
	case len(result.Oversized) > 0:
		t.obstacle = Oversized
	}
	t.isSealed, t.isEmpty = true, result.Entries == 0 && len(result.Oversized) == 0
	p.out.batchShare = m.nextBatchShare(t.keys, result.Size)
	return true
}

func (m *Machine) entriesReplied(p *peer, reply Reply) {
	o := &p.out
	o.offerAt, o.isProven = 0, false
	if reply != OK {
		m.stats.MessagesFailed++
	}
	t := o.transfer
	if t == nil {
		m.sampleReplied(p, reply)
		return
	}
	if reply == Gone && t.obstacle == Rejected {
		t.obstacle = Declined // a smaller transfer would not help
	} else if reply != OK && t.obstacle == Rejected {
		t.obstacle = Interrupted
	}
	// The reply is not authenticated, so the outcome of a sealed transfer comes with an answer.
	if !t.isSealed {
		m.conclude(p, nil)
	}
}

func (m *Machine) resumeLater(p *peer) {
	p.out.resumeAt = m.now + pause(p.out.failures, m.window)
	p.out.failures++
}

// conclude drops the keys that the peer has taken, and serves the others again.
func (m *Machine) conclude(p *peer, taken Set) {
	o, t := &p.out, p.out.transfer
	if !t.isSealed && t.obstacle == Rejected {
		t.obstacle = Interrupted
	}
	m.abort(&o.message)
	o.transfer = nil
	if taken = taken.intersect(t.keys); len(taken) > 0 {
		m.dropGiven(taken)
		o.failures, o.obstacle = 0, ""
		m.takenAt, o.stuckSince = m.now, m.now
		m.stats.Sent++
		m.host.Log(Sent, p.Member, taken)
	}
	rest := t.keys.minus(taken)
	if len(rest) == 0 {
		return
	}
	o.obstacle = t.obstacle
	m.resumeLater(p)
	// A smaller transfer may fit the limits of a transport, or lack the key that cannot be packed.
	mayShrink := t.obstacle == Interrupted || t.obstacle == PackFails
	if mayShrink && len(o.retries) < maxRetries && rest.Share() > minRetryShare {
		half := rest.prefix(rest.Share() / 2)
		o.retries, rest = append(o.retries, half), rest.minus(half)
	}
	o.retries = append(o.retries, rest)
}

// giveUpTransfer ends a transfer without its outcome. It never serves keys that the receiver may have.
func (m *Machine) giveUpTransfer(p *peer) {
	t := p.out.transfer
	if !t.isSealed {
		m.conclude(p, nil)
		return
	}
	m.abort(&p.out.message)
	p.out.transfer = nil
	if t.isEmpty { // the application may still have a cache of them
		m.dropGiven(t.keys)
		return
	}
	m.relabel(t.keys, func(l *Label) { l.Cut, l.IsHeld = min(l.Cut, t.time), false })
	m.host.Log(KeptAsSpares, p.Member, t.keys)
}
