// SPDX-License-Identifier: MIT

package lifecycle

import (
	"cmp"
	"time"
)

const (
	rampSteps = 10
	// After reads have failed for firstReadTimeout, the member takes its full weight.
	firstReadTimeout = 5 * time.Second
	minDrainInterval = 5 * time.Second
	// intervalPerMember limits a whole group to ten reads a second that look for a drain.
	intervalPerMember = 100 * time.Millisecond
)

// Peers says what a read of the group has shown about the other members.
type Peers uint8

// A read has one of these results.
const (
	// PeersEstablished means that most other members can take the load that this member holds back.
	PeersEstablished Peers = iota
	// PeersNew means that the other members cannot take that load, or that there are none.
	PeersNew
	// PeersNotFound means that the registry does not know the group.
	PeersNotFound
	// PeersUnavailable means that no registry has answered.
	PeersUnavailable
	// PeersDenied means that the member may not read the group, or that its placement allows no slow start.
	PeersDenied
)

// A Read is the result of reading the group for a slow start.
type Read struct {
	Peers Peers
	// IsDrained is set if an operator has drained this member.
	IsDrained bool
	// IsKept is set if this member is listed as unhealthy, and panic mode keeps it in the ring.
	IsKept bool
	// Members is the number of listed members.
	Members int
	// DefaultWeight is that of the group's placement, or 0 if the read has failed.
	DefaultWeight int
}

// A ramp raises the weight of a new or recovered member in steps.
type ramp struct {
	isOn bool
	// defaultWeight comes from the last read that has shown the group.
	defaultWeight int
	// step is 1 to rampSteps, or 0 before the first read.
	step int
	// served is the time that the member had served in this step before stepTimer started.
	served    time.Duration
	stepTimer timer
	// hasRead is set if a read has found established peers since the start, or since the check began to fail.
	hasRead bool
	// hasReadFailed is set while an outage keeps the first read from succeeding.
	hasReadFailed bool
	readTimer     timer
	isDrained     bool
	drainTimer    timer
	// isCold is set once a drain has lasted so long that the next read that shows it restarts the slow start.
	isCold bool
	// idleTimer measures the time since the last read, while the member has its full weight.
	idleTimer timer
	members   int
	isReadDue bool
	// recoversAtOnce is set if the last read during a failing check has shown that the recovery needs no slow start.
	recoversAtOnce bool
}

// NeedsReads reports whether the caller should read the group periodically, and pass the results to SetRead.
// An unhealthy member reads too, so that it knows its weight when its check passes. One at its full
// weight reads now and then, because nothing else tells it of a drain.
func (m *Machine) NeedsReads() bool {
	if !m.ramp.isOn {
		return false
	}
	return m.ramp.step < rampSteps || m.health.IsUnhealthy || m.ramp.isReadDue
}

// StepWeight returns the weight of the present step of the slow start.
func (m *Machine) StepWeight() int {
	full := m.target
	if full == Default {
		full = cmp.Or(m.ramp.defaultWeight, UsualWeight)
	}
	return (full*m.ramp.step + rampSteps - 1) / rampSteps
}

// SetRead reports the result of a read.
func (m *Machine) SetRead(read Read) {
	r := &m.ramp
	r.isDrained = read.IsDrained
	r.hasReadFailed = false
	r.isReadDue = false
	r.idleTimer = timer{}
	r.members = read.Members
	r.defaultWeight = cmp.Or(read.DefaultWeight, r.defaultWeight)
	r.isCold = r.isCold && r.isDrained
	r.hasRead = r.hasRead || read.Peers == PeersEstablished
	switch {
	case m.health.IsUnhealthy && r.step > 0:
		r.recoversAtOnce = read.Peers != PeersEstablished || read.IsKept
	case read.Peers == PeersEstablished && r.isCold:
		r.takeStep(1)
	case read.Peers == PeersEstablished:
		r.step = max(r.step, 1)
	case read.Peers == PeersNew:
		r.step = rampSteps
	default:
		r.handleFailedRead(read.Peers)
	}
}

// handleFailedRead applies a read that has not shown the group.
func (r *ramp) handleFailedRead(peers Peers) {
	if r.hasRead {
		// A registry that is down or has restarted changes nothing.
		return
	}
	if peers == PeersUnavailable {
		r.hasReadFailed = true
		return
	}
	if peers == PeersDenied && r.step == 0 {
		// An error in the configuration keeps a new member out of the group.
		return
	}
	r.step = rampSteps
}

func (r *ramp) changeHealth(isUnhealthy bool) {
	if isUnhealthy {
		r.hasRead = false
		r.hasReadFailed = false
	} else if r.step > 0 && !r.recoversAtOnce {
		r.takeStep(1)
	}
	r.recoversAtOnce = false
}

func (r *ramp) takeStep(step int) {
	r.step = step
	r.served = 0
	r.stepTimer = timer{}
}

// stepRamp advances the slow start, and sets the weights of its present step.
func (m *Machine) stepRamp() {
	r := &m.ramp
	if !r.hasReadFailed {
		r.readTimer = timer{}
	} else {
		hasTimedOut := m.hasElapsed(&r.readTimer, firstReadTimeout)
		if hasTimedOut {
			r.step = rampSteps
		}
	}
	if r.step == 0 {
		return
	}
	// A step counts only once it is stored, so a process that was paused takes just one.
	isServing := r.step < rampSteps && m.isReady() && !r.isDrained && m.stored == m.rampWeights()
	if isServing {
		isStepOver := m.hasElapsed(&r.stepTimer, m.options.SlowStart/(rampSteps-1)-r.served)
		if isStepOver {
			r.takeStep(r.step + 1)
		}
	} else if r.stepTimer.isStarted {
		r.served += m.now - r.stepTimer.start
		r.stepTimer = timer{}
	}
	m.watchForDrain()
	m.phase = Serving
	m.wanted = m.rampWeights()
}

// watchForDrain measures how long a drain has lasted, and schedules the reads that detect one at the full
// weight.
func (m *Machine) watchForDrain() {
	r := &m.ramp
	interval := max(m.options.SlowStart/2, minDrainInterval, time.Duration(m.ramp.members)*intervalPerMember)
	if !r.isDrained {
		r.drainTimer = timer{}
	}
	r.isCold = r.isDrained && m.hasElapsed(&r.drainTimer, interval)
	r.isReadDue = r.step == rampSteps && m.hasElapsed(&r.idleTimer, interval)
}

func (m *Machine) rampWeights() Weights {
	if m.ramp.step == rampSteps {
		return Weights{Weight: m.target, NextWeight: None}
	}
	return Weights{m.StepWeight(), None, 100 * m.ramp.step / rampSteps}
}
