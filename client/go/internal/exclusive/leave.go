// SPDX-License-Identifier: MIT

package exclusive

// This file finds a receiver for the keys of a member that leaves.

import (
	"slices"
	"time"
)

const giveUpAfter = 3 // times the limit, without a taken key

type leaving struct {
	isLeaving  bool
	hasLeft    bool
	takenAt    time.Duration // when a key was last taken, or leaving began
	heir       *peer         // gets all keys, whatever the ring says; nil while their owners do
	emptySince time.Duration // of the ring
	heirAt     time.Duration // when it was chosen
}

// Follow reports whether the application is healthy, and whether the member has given up its weight to leave.
// It returns true if that is news, for which Step is due.
func (m *Machine) Follow(now time.Duration, isHealthy, isLeaving bool) bool {
	if isHealthy == m.isHealthy && isLeaving == m.isLeaving {
		return false
	}
	if isLeaving && !m.isLeaving {
		m.takenAt = now
		for _, p := range m.peers {
			p.out.offerAt = 0
		}
	}
	m.isHealthy, m.isLeaving = isHealthy, isLeaving
	return true
}

// standsBy reports whether a peer may need this member as its heir, and can learn of it only from its offers.
func (m *Machine) standsBy(p *peer) bool {
	mayBeLast := p.ID == m.options.Self.ID || m.view.Ring == nil || !m.view.IsCurrent
	return mayBeLast && m.hasJoined && p.State == Running && p.Addr != m.addr() && m.view.find(m.options.Self).State != Running
}

// heirs returns the processes that could keep this member's keys. Joiners come last, because they may be broken.
func (m *Machine) heirs() []*peer {
	var joined, joiners []*peer
	for _, p := range m.peers {
		isStandby := p.in.isStandby && p.State != Left && m.now < p.in.offeredAt+m.limit
		// A registry that has restarted may not list it yet.
		hasVanished := p.wasRunning && m.view.findID(p.ID).State == Unlisted
		switch {
		case p.Version != Version2 || p.isLeaving || p.State != Running && !isStandby && !hasVanished:
		case p.IsJoining:
			joiners = append(joiners, p)
		default:
			joined = append(joined, p)
		}
	}
	return append(joined, joiners...)
}

// chooseHeir tries each candidate in turn, and then the owners again.
func (m *Machine) chooseHeir() {
	if !m.isLeaving || m.heir == nil && m.view.Ring != nil && !m.isDue(m.takenAt+m.limit) {
		return
	}
	heirs := m.heirs()
	if m.view.Ring != nil || len(heirs) == 0 {
		heirs = append(heirs, nil)
	}
	i := slices.Index(heirs, m.heir)
	if i >= 0 && !m.isDue(max(m.takenAt, m.heirAt)+m.window) {
		return
	}
	m.heir, m.heirAt = heirs[(i+1)%len(heirs)], m.now
	if m.heir != nil {
		m.heir.out.offerAt = 0
	}
}

func (m *Machine) hasGivenUp() bool { return m.isLeaving && m.isDue(m.takenAt+giveUpAfter*m.limit) }

// isLast reports whether the group ends with this member, because all others are leaving too.
func (m *Machine) isLast() bool {
	// Members of version 1 and plain members cannot take the keys, but the group goes on with them.
	hasOldMember := slices.ContainsFunc(m.peers, func(p *peer) bool { return p.Version == Version1 && p.State == Running })
	return len(m.heirs()) == 0 && len(m.owners(NoHandover)) == 0 && !hasOldMember
}

// awaitsStandbys reports whether members that leave too may hide standbys, whose offers are still on their way.
func (m *Machine) awaitsStandbys() bool {
	return m.isLeaving && slices.ContainsFunc(m.peers, (*peer).mayHaveKeys) && m.now < m.emptySince+m.window
}

// canLeave reports whether no keys count any more.
func (m *Machine) canLeave() bool {
	isWithdrawing := func(p *peer) bool { return m.mustWithdraw(p) && m.now < p.out.silentSince+m.window }
	switch {
	case m.hasLeft:
		return true
	case m.isBusy() || m.isLeaving && slices.ContainsFunc(m.peers, isWithdrawing):
		return false
	}
	return len(m.kept) == 0 || m.view.Ring == nil && m.isLast() && !m.awaitsStandbys()
}

// Leave ends the member. It admits no request, and takes no message from now on. It reports whether state
// was lost, other than by the end of the group.
func (m *Machine) Leave() (hasLost bool) {
	m.abandon()
	// A stale view may lack members that have joined since.
	if hasEnded := m.isLast() && (m.view.IsCurrent || m.view.Ring == nil); !hasEnded {
		m.lose(m.kept, LostByLeaving, Member{})
	} else if len(m.kept) > 0 && !m.options.IsStateless {
		m.host.Log(GroupEnded, Member{}, m.kept)
	}
	m.forget(All)
	m.admit()
	m.hasLeft = true
	return m.loss != ""
}
