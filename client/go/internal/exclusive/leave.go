// SPDX-License-Identifier: MIT

package exclusive

// This file decides when a member may leave. If the owners do not take its keys, it gives them all to a
// fallback receiver, which passes them on later.

import (
	"slices"
	"time"
)

type leaving struct {
	isLeaving bool
	hasLeft   bool
	// lastProgressAt is when a peer last took a key or a part of a large value, or when leaving began.
	lastProgressAt time.Duration
	// failingSince is the time of the last progress before transfers began to fail. It is 0 again when a peer takes an entry.
	failingSince   time.Duration
	lastFailureAt  time.Duration
	ringEmptySince time.Duration
	// fallbackReceiver gets all keys, whatever the ring says. It is nil while the keys go to their owners.
	fallbackReceiver *peer
	fallbackChosenAt time.Duration
}

// Follow reports whether the application is healthy, and whether the member has given up its weight to leave.
// It returns true if either has changed, for which Step is due.
func (m *Machine) Follow(now time.Duration, isHealthy, isLeaving bool) bool {
	if isHealthy == m.isHealthy && isLeaving == m.isLeaving {
		return false
	}
	if isLeaving && !m.isLeaving {
		m.lastProgressAt = now
		for _, p := range m.peers {
			p.out.nextOfferAt = 0
		}
	}
	m.isHealthy = isHealthy
	m.isLeaving = isLeaving
	return true
}

// isStandbyFor reports whether a peer may need this member as its fallback receiver, but cannot see it in the
// list of members. This member then makes itself known by offers.
func (m *Machine) isStandbyFor(p *peer) bool {
	peerMayBeLast := p.ID == m.options.Self.ID || m.view.Ring == nil || !m.view.IsCurrent
	if !peerMayBeLast || p.State != Running || p.Addr == m.ownAddr() {
		return false
	}
	return m.hasJoined && m.view.find(m.options.Self).State != Running
}

// fallbackCandidates returns the peers that could store this member's keys. Joiners come last, because they may be broken.
func (m *Machine) fallbackCandidates() []*peer {
	var joined, joiners []*peer
	for _, p := range m.peers {
		if p.Version != Version2 || p.isLeaving || !m.mayBeAlive(p) {
			continue
		}
		if p.IsJoining {
			joiners = append(joiners, p)
		} else {
			joined = append(joined, p)
		}
	}
	return append(joined, joiners...)
}

func (m *Machine) mayBeAlive(p *peer) bool {
	isStandby := p.in.isStandby && p.State != Left && m.now < p.in.lastOfferAt+m.timeout
	// A registry that has restarted may not list the peer yet.
	hasVanished := p.wasRunning && m.view.findID(p.ID).State == Unlisted
	return p.State == Running || isStandby || hasVanished
}

// chooseFallbackReceiver tries each candidate in turn, and then the owners again.
func (m *Machine) chooseFallbackReceiver() {
	if !m.isLeaving {
		return
	}
	isSendingToOwners := m.fallbackReceiver == nil && m.view.Ring != nil
	if isSendingToOwners && !m.isDue(m.lastProgressAt+m.timeout) {
		return
	}
	// Among the choices, nil stands for the owners.
	choices := m.fallbackCandidates()
	if m.view.Ring != nil || len(choices) == 0 {
		choices = append(choices, nil)
	}
	current := slices.Index(choices, m.fallbackReceiver)
	if current >= 0 && !m.isDue(max(m.lastProgressAt, m.fallbackChosenAt)+m.silenceTimeout) {
		return
	}
	m.fallbackReceiver = choices[(current+1)%len(choices)]
	m.fallbackChosenAt = m.now
	if m.fallbackReceiver != nil {
		m.fallbackReceiver.out.nextOfferAt = 0
	}
}

// maxLargeFailures bounds the attempts whose time counts as progress, so that leaving ends if they all fail.
const maxLargeFailures = 3

// noteArrivingEntries counts the time of a large transfer as progress, because no smaller one could replace it.
func (m *Machine) noteArrivingEntries(p *peer) {
	if p.isSentLargeValues() && p.out.failureCount < maxLargeFailures {
		m.lastProgressAt = m.now
	}
}

// noteFailedTransfer ignores a failure that a fallback receiver may avoid, until such a receiver has been tried.
func (m *Machine) noteFailedTransfer(cause Cause) {
	mayFallbackHelp := cause != PackFails && m.fallbackChosenAt == 0
	if !m.isLeaving || mayFallbackHelp {
		return
	}
	if m.failingSince == 0 {
		m.failingSince = m.lastProgressAt
	}
	m.lastFailureAt = m.now
}

// hasGivenUp also bounds the time of failures, because the halving of failed batches keeps yielding ranges
// without entries, which a peer takes.
func (m *Machine) hasGivenUp() bool {
	limit := giveUpTimeouts * m.timeout
	keepsFailing := m.failingSince != 0 && m.lastFailureAt >= m.failingSince+limit
	return m.isLeaving && (keepsFailing || m.isDue(m.lastProgressAt+limit))
}

// isLastMember reports whether the group ends with this member, because all others are leaving too.
func (m *Machine) isLastMember() bool {
	// Plain members and those with an unknown version cannot take the keys, but the group goes on with them.
	hasIncompatibleMember := slices.ContainsFunc(m.peers, func(p *peer) bool { return p.Version == UnknownVersion && p.State == Running })
	return len(m.fallbackCandidates()) == 0 && len(m.otherOwners(NoHandover)) == 0 && !hasIncompatibleMember
}

// awaitsStandbys reports whether a standby may still make itself known. The list hides one behind each member
// with its id, even if that member is leaving too.
func (m *Machine) awaitsStandbys() bool {
	return m.isLeaving && slices.ContainsFunc(m.peers, (*peer).mayHaveKeys) && m.now < m.ringEmptySince+m.silenceTimeout
}

// canLeave reports whether the member could leave now without harm to any key.
func (m *Machine) canLeave() bool {
	if m.hasLeft {
		return true
	}
	if m.hasKeysInTransit() {
		return false
	}
	isWithdrawing := func(p *peer) bool { return m.mustWithdraw(p) && !m.isSilent(p) }
	if m.isLeaving && slices.ContainsFunc(m.peers, isWithdrawing) {
		return false
	}
	endsGroup := m.view.Ring == nil && m.isLastMember() && !m.awaitsStandbys()
	return len(m.stored) == 0 || endsGroup
}

// Leave ends the member. It admits no request, and takes no message from now on. It reports whether state
// was lost, other than by the end of the group.
func (m *Machine) Leave() (hasLost bool) {
	m.abandonExchanges()
	// A stale ring may lack members that have joined since.
	hasStaleRing := !m.view.IsCurrent && m.view.Ring != nil
	endsGroup := m.isLastMember() && !hasStaleRing
	if !endsGroup {
		m.reportLoss(m.stored, LostByLeaving, Member{})
	} else if len(m.stored) > 0 && !m.options.IsStateless {
		m.host.Log(GroupEnded, Member{}, m.stored)
	}
	m.removeLabels(All)
	m.updateServedKeys()
	m.hasLeft = true
	return m.lastLoss != ""
}
