// SPDX-License-Identifier: MIT

package lifecycle

// This file has the rules by which a member joins, changes its weight and leaves.

// wantsCopies reports whether entries should be copied before the member takes its target weight.
func (m *Machine) wantsCopies() bool {
	return m.options.Handover == BestEffort && m.target != m.wanted.Weight
}

func (m *Machine) canAnnounce() bool { return m.isReady() && m.wantsCopies() }

// announce publishes the target as the next weight.
func (m *Machine) announce() {
	m.wanted.NextWeight = m.target
	if m.target == Default {
		m.wanted.NextWeight = m.group.DefaultWeight
	}
}

// join reports whether the member may take its first weight.
func (m *Machine) join() bool {
	mayTakeKeys := m.transfers.IsFounded && !m.transfers.IsOnTrial
	if m.options.Handover == Exclusive && !mayTakeKeys {
		return false
	}
	if !m.wantsCopies() {
		return true
	}
	if !m.isReady() {
		// The member is not in the next ring, so no copies are sent.
		m.copyTimer = timer{}
		// The successor of the only owner must have its weight when it gets the id.
		return m.lease == standby && m.group.HasCopy && !m.group.hasHealthyOwner
	}
	if m.wanted.NextWeight == None && m.group.HasCopy {
		m.announce()
	}
	return m.awaitCopies()
}

// awaitCopies reports whether the member may take its target weight.
func (m *Machine) awaitCopies() bool {
	if m.announcementRegistry == 0 {
		m.announcementRegistry = m.group.Registry
	}
	hasNoEffect := m.lease == standby || m.lease == deleted || m.group.self.IsDrained
	if hasNoEffect || !m.wantsCopies() || m.hasCopies() {
		return true
	}
	if m.isRefused {
		// No other member has seen the announcement.
		m.copyTimer = timer{}
		return false
	}
	if !m.group.IsUnusable {
		hasTimedOut := m.hasElapsed(&m.copyTimer, m.options.Limit)
		if !hasTimedOut {
			return false
		}
	}
	m.incomplete++
	return true
}

// hasCopies reports whether no more copies are to be expected for the announced weight.
func (m *Machine) hasCopies() bool {
	g := &m.group
	isComplete := g.self.IsSelf && g.self.NextWeight == m.wanted.NextWeight && m.transfers.HasCopies
	switch {
	case !g.HasCopy:
		return false
	case g.Registry != m.announcementRegistry && !g.hasOthers:
		// The registry has restarted, and the other members have not registered again yet.
		return false
	case m.wanted.Weight == 0 && !g.hasHealthyOwner:
		// No member has entries to send.
		return true
	case m.target == 0 && g.self.InRing && g.hasJoiner && !g.hasLastingOwner:
		// The last owner stays until the next one has its weight, or the keys would have no owner.
		return false
	}
	return isComplete
}

// leave reports whether the member may deregister.
func (m *Machine) leave() bool {
	if !m.hasJoined && !m.transfers.HasKeys {
		return true
	}
	if m.wanted.NextWeight != None {
		mayTakeWeight := m.awaitCopies()
		if !mayTakeWeight {
			return false
		}
		m.takeTarget()
	}
	if m.options.Handover == Exclusive {
		return m.handOver()
	}
	if m.lease == unregistered {
		return true
	}
	return m.drain()
}

// drain reports whether the drain delay has passed. It also waits after a lost lease and as a standby, because
// clients' copies may still list the member.
func (m *Machine) drain() bool {
	if !m.drainTimer.isStarted && m.stored.Weight != 0 {
		hasTimedOut := m.hasElapsed(&m.leaveTimer, m.storeTimeout)
		if !hasTimedOut {
			return false
		}
		m.outcome = Unconfirmed
	}
	return m.hasElapsed(&m.drainTimer, m.drainDelay)
}

// handOver reports whether an exclusive member has handed over its keys, or has given up. It ignores the
// lease, because such a member may hold keys whatever the state of its lease.
func (m *Machine) handOver() bool {
	if m.group.self.InRing {
		m.drainTimer = timer{}
	} else {
		hasDrained := m.hasElapsed(&m.drainTimer, m.drainDelay)
		if hasDrained && !m.transfers.HasKeys {
			return true
		}
	}
	hasTimedOut := m.hasElapsed(&m.leaveTimer, m.drainDelay+2*m.options.Limit)
	if !hasTimedOut || m.transfers.IsTrying {
		return false
	}
	if m.group.self.InRing {
		m.outcome = Unconfirmed
	}
	return true
}
