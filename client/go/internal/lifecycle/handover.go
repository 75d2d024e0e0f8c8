// SPDX-License-Identifier: MIT

package lifecycle

// This file has the rules by which a member joins, changes its weight and leaves.

// wantsCopies reports whether entries should be copied before the member takes its target weight.
func (m *Machine) wantsCopies() bool {
	return m.options.Handover == BestEffort && m.target != m.wanted.Weight
}

func (m *Machine) canAnnounce() bool { return m.isReady() && m.wantsCopies() }

func (m *Machine) announce() {
	m.wanted.NextWeight = m.target
	if m.target == Default {
		m.wanted.NextWeight = m.group.DefaultWeight
	}
}

// join reports whether the member may take its first weight.
func (m *Machine) join() bool {
	if m.options.Handover == Exclusive && (!m.transfers.IsFounded || m.transfers.IsOnTrial) {
		return false
	}
	if !m.wantsCopies() {
		return true
	}
	if !m.isReady() {
		m.copyTimer = timer{} // it is not in the next ring, so no copies are sent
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
	if m.announcedAt == 0 {
		m.announcedAt = m.group.Registry
	}
	hasNoEffect := m.lease == standby || m.lease == deleted || m.group.self.IsDrained
	if hasNoEffect || !m.wantsCopies() || m.hasCopies() {
		return true
	}
	if m.isRefused {
		m.copyTimer = timer{} // no other member has seen the announcement
		return false
	}
	if m.group.IsUnusable || m.hasElapsed(&m.copyTimer, m.options.Limit) {
		m.incomplete++
		return true
	}
	return false
}

func (m *Machine) hasCopies() bool {
	g := &m.group
	isComplete := g.self.IsSelf && g.self.NextWeight == m.wanted.NextWeight && m.transfers.HasCopies
	switch {
	case !g.HasCopy:
		return false
	case g.Registry != m.announcedAt && !g.hasOthers:
		return false // the registry has restarted, and the other members have not registered again yet
	case m.wanted.Weight == 0 && !g.hasHealthyOwner:
		return true // no member has entries to send
	case m.target == 0 && g.self.InRing && g.hasJoiner && !g.hasLastingOwner:
		return false // the last owner stays until the next one has its weight, or the keys would have none
	}
	return isComplete
}

// leave reports whether the member may deregister.
func (m *Machine) leave() bool {
	if !m.hasJoined && !m.transfers.HasKeys {
		return true
	}
	if m.wanted.NextWeight != None {
		if !m.awaitCopies() {
			return false
		}
		m.take()
	}
	if m.options.Handover == Exclusive {
		return m.handOver()
	}
	return m.lease == unregistered || m.drain()
}

// drain also waits after a lost lease and as a standby, because clients' copies may still list the member.
func (m *Machine) drain() bool {
	if !m.drainTimer.isStarted && m.stored.Weight != 0 {
		if !m.hasElapsed(&m.leaveTimer, m.storeTimeout) {
			return false
		}
		m.outcome = Unconfirmed
	}
	return m.hasElapsed(&m.drainTimer, m.drainDelay)
}

// handOver ignores the lease, because an exclusive member may hold keys in any state of it.
func (m *Machine) handOver() bool {
	if m.group.self.InRing {
		m.drainTimer = timer{}
	} else if m.hasElapsed(&m.drainTimer, m.drainDelay) && !m.transfers.HasKeys {
		return true
	}
	if !m.hasElapsed(&m.leaveTimer, m.drainDelay+2*m.options.Limit) || m.transfers.IsTrying {
		return false
	}
	if m.group.self.InRing {
		m.outcome = Unconfirmed
	}
	return true
}
