// SPDX-License-Identifier: MIT

package exclusive

// This file decides when a member may take its first weight. The first member bootstraps the group, by resetting
// all keys. Each later one must pass a trial, in which it installs a sample of another member's entries.

import (
	"slices"
	"time"
)

const (
	// usualBootstrapDelay lets members that start together see each other.
	usualBootstrapDelay = time.Second
	// longBootstrapDelay lets running members register again with a registry that has just started.
	longBootstrapDelay = 3 * time.Second
	// This many empty samples show that the group has no entries to try.
	enoughEmptySamples = 3
)

type joining struct {
	// isHealthy is the result of the application's own check.
	isHealthy bool
	// hasJoined says that the member may take its weight.
	hasJoined bool

	bootstrapDelay time.Duration
	// bootstrapAt is 0 unless the member is listed as healthy in a current view.
	bootstrapAt   time.Duration
	isFirstMember bool

	isOnTrial bool
	// sampleSource is the peer that is asked for a sample in the present attempt, or nil.
	sampleSource   *peer
	hasSampleBegun bool
	sampleAttempts uint64
	sampleDeadline time.Duration
	// sampleBackoff grows with each sample that fails to install, because packing one may be costly.
	sampleBackoff time.Duration
	// emptySources have sent a sample without entries.
	emptySources []*peer
	trialProblem Problem
}

// ExpectReturns reports that a registry cannot tell yet whether the group has members.
func (m *Machine) ExpectReturns() { m.bootstrapDelay = longBootstrapDelay }

func (m *Machine) join() {
	if m.phase() > phaseOnTrial {
		m.endTrial()
		return
	}
	groupExists := slices.ContainsFunc(m.peers, (*peer).mayHaveKeys)
	if !groupExists {
		m.endTrial()
		m.bootstrapGroup()
		return
	}
	m.bootstrapAt = 0
	m.isOnTrial = true
	m.continueTrial()
}

func (m *Machine) endTrial() {
	m.isOnTrial = false
	m.sampleSource = nil
}

// bootstrapGroup resets all keys after the delay, if this member is the healthy one with the least id.
func (m *Machine) bootstrapGroup() {
	isCandidate := func(member Member) bool { return member.State == Running && member.IsHealthy }
	if !m.view.IsCurrent || !isCandidate(m.view.find(m.options.Self)) || m.hasKeysInTransit() {
		m.bootstrapAt = 0
		return
	}
	if m.bootstrapAt == 0 {
		m.bootstrapAt = m.now + m.bootstrapDelay
	}
	firstCandidate := m.view.Members[slices.IndexFunc(m.view.Members, isCandidate)]
	if m.isDue(m.bootstrapAt) && firstCandidate.Name == m.options.Self {
		m.isFirstMember = true
		m.reset(All, NewGroup)
	}
}

// otherOwners returns the members of the ring that have a version, and run at other addresses than this member.
func (m *Machine) otherOwners(version Version) (owners []*peer) {
	if m.view.Ring == nil {
		return nil
	}
	for _, member := range m.view.Ring.Members {
		p := m.peersByName[member.Name]
		if p != nil && p.Version == version && p.Addr != m.ownAddr() {
			owners = append(owners, p)
		}
	}
	return owners
}

// continueTrial asks the owners for a sample in turn. The member also passes if they have no entries to try.
func (m *Machine) continueTrial() {
	// A member with an unknown version cannot hand its keys over, so this member would reset them.
	for _, p := range m.peers {
		if p.Version == UnknownVersion && p.mayHaveKeys() && p.Addr != m.ownAddr() {
			m.sampleSource = nil
			m.trialProblem = Problem{Incompatible, p.ID}
			return
		}
	}
	sources := slices.DeleteFunc(m.otherOwners(Version2), func(p *peer) bool { return slices.Contains(m.emptySources, p) })
	if len(sources) == 0 || len(m.emptySources) >= enoughEmptySamples {
		m.hasJoined = true
		m.endTrial()
		return
	}
	// The server that would receive the sample may not be running yet.
	if !m.isHealthy || m.ownAddr() == "" {
		m.sampleSource = nil
		return
	}
	if slices.Contains(sources, m.sampleSource) {
		if m.sampleSource.in.arrival != nil || !m.isDue(m.sampleDeadline) {
			return
		}
		m.reportMissingSample(m.sampleSource)
	}
	m.askForSample(sources)
}

func (m *Machine) askForSample(sources []*peer) {
	m.sampleAttempts++
	// The random start keeps members that join together from all asking one owner.
	m.sampleSource = sources[(m.options.FirstNonce+m.sampleAttempts)%uint64(len(sources))]
	m.sampleSource.out.nextOfferAt = 0
	m.hasSampleBegun = false
	m.sampleDeadline = m.now + m.silenceTimeout
}

// handleSample follows a sample that was installed without an error.
func (m *Machine) handleSample(p *peer, hasEntries bool) {
	if hasEntries {
		m.hasJoined = true
	} else if !slices.Contains(m.emptySources, p) {
		m.emptySources = append(m.emptySources, p)
	}
}
