// SPDX-License-Identifier: MIT

package exclusive

// This file decides when a member may take its first weight: after it has founded its group, or passed a trial.

import (
	"slices"
	"time"
)

const (
	foundingDelay = time.Second     // lets members that start together see each other
	returnDelay   = 3 * time.Second // lets running members register again
	emptySamples  = 3               // that show that the group has no entries to try
)

type joining struct {
	isHealthy bool // by the application's own check
	hasJoined bool // the member may take its weight

	foundAt   time.Duration // 0 unless the member is listed as healthy in a current view
	foundIn   time.Duration // from then on
	isFounder bool

	isOnTrial    bool
	sampler      *peer // that is asked for a sample, or nil
	hasSample    bool  // one has begun to arrive in this turn
	turn         uint64
	turnPause    time.Duration // grows with each sample that fails to install, because packing one may be costly
	turnEnd      time.Duration
	emptyOwners  []*peer
	trialProblem Problem
}

// ExpectReturns reports that a registry cannot tell yet whether the group has members.
func (m *Machine) ExpectReturns() { m.foundIn = returnDelay }

func (m *Machine) join() {
	m.isOnTrial = false
	switch {
	case m.hasJoined || m.isFounder || m.isLeaving:
	case slices.ContainsFunc(m.peers, (*peer).mayHaveKeys):
		m.foundAt = 0
		m.hasJoined = m.continueTrial()
		m.isOnTrial = !m.hasJoined
	default:
		m.found()
	}
	if !m.isOnTrial {
		m.sampler = nil
	}
}

func (m *Machine) found() {
	isCandidate := func(o Member) bool { return o.State == Running && o.IsHealthy }
	if !m.view.IsCurrent || !isCandidate(m.view.find(m.options.Self)) || m.isBusy() {
		m.foundAt = 0
		return
	}
	if m.foundAt == 0 {
		m.foundAt = m.now + m.foundIn
	}
	if m.isDue(m.foundAt) && m.view.Members[slices.IndexFunc(m.view.Members, isCandidate)].Name == m.options.Self {
		m.isFounder = true
		m.reset(All, NewGroup)
	}
}

// owners returns the members of the ring that have a version, and run at other addresses.
func (m *Machine) owners(version Version) (owners []*peer) {
	if m.view.Ring == nil {
		return nil
	}
	for _, member := range m.view.Ring.Members {
		if p := m.byName[member.Name]; p != nil && p.Version == version && p.Addr != m.addr() {
			owners = append(owners, p)
		}
	}
	return owners
}

// continueTrial asks the owners for a sample in turn. It reports whether none is left to ask.
func (m *Machine) continueTrial() bool {
	// A member of version 1 cannot hand its keys over, so this member would reset them.
	for _, p := range m.peers {
		if p.Version == Version1 && p.mayHaveKeys() && p.Addr != m.addr() {
			m.sampler = nil
			m.trialProblem = Problem{OldVersion, p.ID}
			return false
		}
	}
	owners := slices.DeleteFunc(m.owners(Version2), func(p *peer) bool { return slices.Contains(m.emptyOwners, p) })
	if len(owners) == 0 || len(m.emptyOwners) >= emptySamples {
		return true
	}
	if !m.isHealthy || m.addr() == "" { // its server may not be running yet
		m.sampler = nil
		return false
	}
	if p := m.sampler; slices.Contains(owners, p) {
		if p.in.arrival != nil || !m.isDue(m.turnEnd) {
			return false
		}
		m.noteFailedTurn(p)
	}
	m.turn++
	// The random start keeps members that join together from all asking one owner.
	m.sampler = owners[(m.options.FirstNonce+m.turn)%uint64(len(owners))]
	m.hasSample, m.turnEnd, m.sampler.out.offerAt = false, m.now+m.window, 0
	return false
}

func (m *Machine) takeSample(p *peer, hasEntries bool) {
	if hasEntries {
		m.hasJoined = true
	} else if !slices.Contains(m.emptyOwners, p) {
		m.emptyOwners = append(m.emptyOwners, p)
	}
}
