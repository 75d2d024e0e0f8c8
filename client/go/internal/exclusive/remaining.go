// SPDX-License-Identifier: MIT

package exclusive

// This file tells the application which entries it can save after leaving. No rule of the handover depends on it.

import (
	"slices"
	"time"
)

// An absence is a time in which the member's lease may have expired, so that others may have reset its keys.
type absence struct {
	// hasUnresolvedAbsence is set until any newer entries have had the chance to arrive.
	hasUnresolvedAbsence bool
	lastAbsentAt         time.Duration
}

// Remaining has the keys whose entries nobody is known to have taken.
type Remaining struct {
	Keys
	// InDoubt has those of the keys that another member may have too, or may go on to serve.
	InDoubt Set
}

// Remaining returns what would remain if the member left now. Call it just before Leave. It changes nothing.
// Samples and unfinished arrivals do not remain, because their keys are not stored.
func (m *Machine) Remaining(now time.Duration) Remaining {
	keys := m.stored.minus(unionOf(m.cleanups, m.keysDroppedBy))
	if m.doubtsAllKeys(now) {
		return Remaining{m.keys(keys), keys}
	}
	certain := m.authoritative.minus(unionOf(m.peers, (*peer).possiblyTakenKeys))
	return Remaining{m.keys(keys), keys.minus(certain)}
}

// keysDroppedBy returns the keys whose outdated entries a cleanup has yet to delete.
func (m *Machine) keysDroppedBy(c *Cleanup) Set {
	if c.isBarrier || c.Reason == Conflict || m.hasOtherPlacement(c) {
		return nil
	}
	return c.Ranges
}

func (m *Machine) hasOtherPlacement(c *Cleanup) bool { return c.Placement != m.placement }

func (p *peer) possiblyTakenKeys() Set {
	if t := p.out.transfer; t != nil && t.mayBeComplete {
		return t.keys
	}
	return nil
}

func (m *Machine) doubtsAllKeys(now time.Duration) bool {
	hasUnnoticedPause := now-m.now > m.LongPause()
	mayHaveExpired := m.hasUnresolvedAbsence || hasUnnoticedPause || !m.isListedAsRunning()
	// A group that goes on resets the keys, and accepts new writes for them.
	groupGoesOn := !m.isLastMember()
	// The positions of such a cleanup no longer say which entries are outdated.
	hasOldCleanup := slices.ContainsFunc(m.cleanups, m.hasOtherPlacement)
	return mayHaveExpired || groupGoesOn || hasOldCleanup
}

func (m *Machine) isListedAsRunning() bool {
	return m.view.IsCurrent && m.view.find(m.options.Self).State == Running
}

func (m *Machine) noteAbsence() {
	m.hasUnresolvedAbsence = true
	m.lastAbsentAt = m.now
}

// trackAbsence is part of each step.
func (m *Machine) trackAbsence() {
	switch {
	case len(m.stored) == 0:
		m.hasUnresolvedAbsence = false
	case !m.isListedAsRunning():
		m.noteAbsence()
	case m.hasUnresolvedAbsence && m.hasCaughtUp():
		m.hasUnresolvedAbsence = false
	}
}

// hasCaughtUp reports whether any successors have returned the member's keys. A leaving member accepts none.
func (m *Machine) hasCaughtUp() bool {
	if m.isLeaving || m.now < m.lastAbsentAt+m.timeout {
		return false
	}
	isHandingOver := func(p *peer) bool { return p.mayHaveKeys() && p.Version == Version2 && !p.IsAtRest }
	return m.IsSettled() && !slices.ContainsFunc(m.peers, isHandingOver)
}
