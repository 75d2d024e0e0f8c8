// SPDX-License-Identifier: MIT

package exclusive

// This file decides which peers a member need not ask about the keys of a crashed member.
//
// With consistent hashing, a key moves between two members only if the points of one of them change. So if this
// member owns a key, and neither it nor a peer has changed for a while, then the peer has not owned the key in that
// time. It could have the key only from earlier, which its metadata would show by now, or as a fallback receiver.
//
// That reasoning fails if a watch has been stuck for longer. Two members then serve the key, until a transfer
// between them reports the conflict. docs/reference/failures.md names this exception.

import "slices"

// isSteadyWith reports whether a peer is at rest, and neither it nor this member has changed lately. The time
// includes a TTL, so that a peer that cannot publish its metadata is listed as failed before it counts as steady.
func (m *Machine) isSteadyWith(p *peer) bool {
	unchangedFor := m.now - max(m.steadySince, p.pointsChangedAt)
	return p.isInRing() && p.IsAtRest && unchangedFor >= m.options.TTL+m.timeout
}

// checkSteadiness restarts this member's steady time while a peer may choose a fallback receiver, which would
// move keys without any change of the ring.
func (m *Machine) checkSteadiness() {
	mayChooseFallback := func(p *peer) bool {
		isDraining := p.mayHaveKeys() && !p.isInRing() && !p.IsAtRest
		return p.Version == Version2 && isDraining && m.now > p.pointsChangedAt+m.timeout/2
	}
	if slices.ContainsFunc(m.peers, mayChooseFallback) {
		m.steadySince = m.now
	}
}

// isRoundAfterCrash reports whether all unclaimed keys are missing because of a crash.
func (m *Machine) isRoundAfterCrash() bool {
	hasOtherReason := func(missing missingKeys) bool {
		return missing.reason != Crash && missing.keys.overlaps(m.unclaimedKeys)
	}
	return !slices.ContainsFunc(m.missing, hasOtherReason)
}
