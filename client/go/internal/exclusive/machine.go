// SPDX-License-Identifier: MIT

// Package exclusive has the rules and the messages of docs/reference/exclusive-handover.md.
//
// A [Machine] is one member. It has no sockets, clocks or goroutines: its caller reports events, one at a
// time, and calls [Machine.Step] after them. The machine acts through a [Host]. A time is the duration since
// any fixed moment.
package exclusive

import (
	"slices"
	"time"
)

const peerLifetime = 10 // times the limit

// A Host acts for a machine. Its methods neither block nor call the machine.
type Host interface {
	// Admit admits requests for exactly these keys from now on.
	Admit(Keys)
	// Busy returns those of the positions that have admitted requests. Step is due when one finishes.
	Busy(Set) Set
	// Awaited returns the positions for which requests wait, up to MaxAwaited.
	Awaited() Set
	// Stored returns the size of all entries at this member, if the host knows it.
	Stored() (size Size, isKnown bool)
	// Track collects those of these positions whose requests finish from now on.
	Track(Set)
	// Used returns and forgets the collected positions. It returns All if there were more than MaxUsed.
	Used() Set
	// Send starts to send a message. If it has entries, the host calls Packed before it writes the end mark.
	// It calls Replied afterwards.
	Send(*Message)
	// Abort ends a message.
	Abort(*Message)
	// Clear starts a cleanup. The host calls Cleared when it has succeeded.
	Clear(*Cleanup)
	// Log reports what has happened to keys.
	Log(event Event, peer Member, keys Set)
	// Clock returns the wall clock, in microseconds since 1970.
	Clock() uint64
}

// Options do not change during a member's life.
type Options struct {
	Group       string
	Self        Name
	Limit       time.Duration
	FirstNonce  uint64 // is random
	BatchBudget int    // bytes in one batch for each member of the group together; 0 sends all keys at once
	IsStateless bool   // the member has no entries to move
}

// A peer is another process, with the state of both directions.
type peer struct {
	Member
	ownNonce   uint64
	isLeaving  bool
	wasRunning bool          // when it was last listed
	seenAt     time.Duration // when it was last listed as running, or sent a message
	out        outbound
	in         inbound
}

// A Machine has the state of one member.
type Machine struct {
	options  Options
	host     Host
	limit    time.Duration
	window   time.Duration // in which a member that is not silent answers
	interval time.Duration // after which an offer is repeated

	now, wake time.Duration
	clock     uint64 // is above every time that the member has read or received
	number    uint64 // of its last message
	nonce     uint64 // that it has last drawn

	view      View
	owned     Set // by the view
	placement Placement
	hasRing   bool // a ring has set the placement

	labels   Labels
	kept     Set // the keys that have a label
	held     Set // those of them that are not spares
	admitted Keys
	cleanups []*Cleanup

	usesNotedAt time.Duration

	sendingMemo, servedMemo memo[Set]
	owedMemo                memo[[]part] // is valid for one ring

	peers     []*peer
	byName    map[Name]*peer
	arrivals  []*Arrival
	receiveAt time.Duration // no transfer begins before

	search
	joining
	leaving
	diagnosis
}

// New returns a member that holds nothing.
func New(host Host, options Options) *Machine {
	m := &Machine{options: options, host: host, limit: options.Limit, nonce: options.FirstNonce, byName: map[Name]*peer{}}
	m.interval, m.foundIn = min(m.limit/10, time.Second), foundingDelay
	m.window = 2 * m.interval
	return m
}

// Observe reports what the watch shows, once it has a copy.
func (m *Machine) Observe(now time.Duration, view View) {
	if m.hasLeft {
		return
	}
	m.advance(now)
	old := m.view
	m.view = view
	m.updatePeers()
	if view.Ring == old.Ring {
		return
	}
	m.owned, m.owedMemo = view.Ring.keysOf(m.options.Self), memo[[]part]{}
	if view.Ring == nil {
		m.emptySince = now
		return
	}
	if view.Ring.Placement != m.placement {
		m.changePlacement()
	} else {
		m.findOrphans(&old)
	}
	m.hasRing = true
}

func (m *Machine) updatePeers() {
	for _, p := range m.peers {
		p.State = Unlisted
	}
	for _, listed := range m.view.Members {
		if listed.Name == m.options.Self || listed.State != Running && m.byName[listed.Name] == nil {
			continue
		}
		p := m.peer(listed.Name)
		if listed.Addr != p.Addr {
			p.out.isProven = false
		}
		if p.Version == Version2 { // A change of its metadata must not make this member drop its keys.
			listed.Version = Version2
		}
		p.Member, p.wasRunning = listed, listed.State == Running
	}
}

// peer begins to remember a process if that is needed.
func (m *Machine) peer(name Name) *peer {
	p := m.byName[name]
	if p == nil {
		m.nonce++
		p = &peer{Member: Member{Name: name, State: m.view.find(name).State}, ownNonce: m.nonce, seenAt: m.now}
		p.out.silentSince, p.out.stuckSince = m.now, m.now
		m.byName[name], m.peers = p, append(m.peers, p)
	}
	return p
}

func (m *Machine) forgetPeers() {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool {
		if p.State == Running {
			p.seenAt = m.now
		}
		isInUse := p.out.offer != nil || p.out.message != nil || p.out.transfer != nil || p.in.answer != nil || p.in.arrival != nil
		if isInUse || m.now-p.seenAt <= peerLifetime*m.limit {
			return false
		}
		delete(m.byName, p.Name)
		return true
	})
}

// changePlacement handles a ring in which the positions stand for other keys.
func (m *Machine) changePlacement() {
	m.abandon()
	m.placement, m.missing, m.given = m.view.Ring.Placement, nil, nil
	if m.held.covers(All) {
		m.keep(labelAll(All, Label{Born: m.tick(), Cut: Infinite, IsHeld: true}))
		m.clear(&Cleanup{Keys: m.keys(All), onlyWaits: true})
		return
	}
	if m.hasRing || len(m.kept) > 0 {
		m.lose(m.kept, LostToPlacement, Member{})
		m.drop(All)
		// Members that have not seen the change yet still acknowledge writes.
		m.addMissing(m.owned, NewPlacement, m.window)
	}
}

// abandon ends the messages in both directions.
func (m *Machine) abandon() {
	m.cancel(func(*Arrival) bool { return true })
	m.endRound()
	for _, p := range m.peers {
		if p.out.transfer != nil {
			m.giveUpTransfer(p)
		}
		m.abort(&p.out.offer)
		m.abort(&p.out.message)
		m.abort(&p.in.answer)
		p.out = outbound{answered: m.number}
		p.in.expected, p.in.offer, p.in.neededUntil = nil, nil, 0
	}
}

// Step applies the rules, and returns the time at which it is due again.
func (m *Machine) Step(now time.Duration) time.Duration {
	m.advance(now)
	m.wake = now + m.interval/2
	if m.hasLeft {
		return m.wake
	}
	if now >= m.usesNotedAt+m.interval { // it may rebuild many labels
		m.noteUses()
	}
	m.join()
	m.expire()
	m.startCleanups() // before giving, because one may end at once
	m.give()
	m.takeMissing()
	m.sendOffers()
	m.sendAnswers()
	m.startCleanups()
	m.diagnose()
	m.forgetPeers()
	return m.wake
}

// advance restarts the timers that count only while the member runs and follows its group.
func (m *Machine) advance(now time.Duration) {
	wasPaused := m.now != 0 && now-m.now > m.window
	m.now = now
	if wasPaused {
		// It may have been listed as failed, so the senders of buffered transfers may be serving their keys again.
		m.cancel(func(a *Arrival) bool { return a.kind == Transfer })
		m.receiveAt, m.takenAt = now+m.interval, now
		for _, p := range m.peers {
			p.out.silentSince, p.seenAt = now, now
			p.out.isAccepted, p.out.withdrawn = false, m.nextNumber() // the peer may be gone by now
		}
	}
	if wasPaused || !m.view.IsCurrent {
		m.foundAt = 0
		m.restartSearch()
	}
	if m.view.IsCurrent {
		if m.currentAt != 0 && now-m.currentAt > m.limit { // the other members may be returning too
			m.askAt = now + m.limit
		}
		m.currentAt = now
	}
}

// isDue reports whether a time has come, and otherwise asks for a step then.
func (m *Machine) isDue(at time.Duration) bool {
	if at > m.now {
		m.wake = min(m.wake, at)
	}
	return at <= m.now
}

func (m *Machine) tick() uint64 {
	m.clock = max(m.host.Clock(), m.clock+1)
	return m.clock
}

func (m *Machine) keys(ranges Set) Keys { return Keys{Placement: m.placement, Ranges: ranges} }

// addr returns the member's own address, or "" if that is not known yet.
func (m *Machine) addr() string {
	if self := m.view.find(m.options.Self); self.State == Running {
		return self.Addr
	}
	return m.view.OwnAddr
}

// unite returns the union of a set for each item. It merges halves, so that each range is copied only a few times.
func unite[T any](items []T, keysOf func(T) Set) Set {
	switch len(items) {
	case 0:
		return nil
	case 1:
		return keysOf(items[0])
	}
	half := len(items) / 2
	return unite(items[:half], keysOf).union(unite(items[half:], keysOf))
}
