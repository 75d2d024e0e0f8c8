// SPDX-License-Identifier: MIT

package exclusive

import "errors"

// CheckInvariants returns an error if the state after a step breaks an invariant of the rules. Only tests call
// it, because a member that ended itself would lose its state.
func (m *Machine) CheckInvariants() error {
	served := m.served.Ranges
	switch {
	case !m.stored.covers(m.authoritative):
		return errors.New("an authoritative key is not stored")
	case !m.authoritative.covers(served):
		return errors.New("a served key is not authoritative")
	case served.overlaps(m.sendingKeys()):
		return errors.New("a key is served while it is in a transfer")
	case served.overlaps(m.clearingKeys()):
		return errors.New("a key is served while it is in a cleanup")
	case !m.stored.covers(m.sendingKeys()):
		return errors.New("a key was dropped before its transfer had an outcome")
	case m.stored.overlaps(m.arrivingKeys()):
		return errors.New("entries are installed for a stored key")
	case m.authoritative.overlaps(m.unclaimedKeys):
		return errors.New("an authoritative key is about to be reset")
	}
	for _, p := range m.peers {
		if p.out.isDraining && p.out.phase() != drainingRequests {
			return errors.New("a batch is stopped before the previous one has ended")
		}
	}
	if !m.hasLeft && len(m.recentlySent) > 0 && m.now > m.recentlySent[0].at+m.timeout {
		return errors.New("sent keys are remembered for too long")
	}
	return nil
}
