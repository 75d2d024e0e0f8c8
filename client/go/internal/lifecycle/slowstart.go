// SPDX-License-Identifier: MIT

package lifecycle

import "time"

const (
	rampSteps         = 10
	firstReadTimeout  = 5 * time.Second // after reads have failed for this long, the member takes its full weight
	minDrainInterval  = 5 * time.Second
	intervalPerMember = 100 * time.Millisecond // so that a whole group makes at most ten such reads a second
)

// Peers says what a read of the group has shown about the other members.
type Peers uint8

// The results of a read.
const (
	PeersEstablished Peers = iota // most of them can take the load that this member holds back
	PeersNew                      // they cannot, or there are none
	PeersMigrated                 // they have the Go registry's default weight, which lower weights would change
	PeersNotFound                 // the registry does not know the group
	PeersUnavailable              // no registry has answered
	PeersDenied                   // the member may not read the group, or its placement allows no slow start
)

// A Read is the result of reading the group for a slow start.
type Read struct {
	Peers     Peers
	IsDrained bool // an operator has drained this member
	IsKept    bool // it is listed as unhealthy, and panic mode keeps it in the ring
	Members   int  // in the list
}

// A ramp raises the weight of a new or recovered member in steps.
type ramp struct {
	isOn       bool
	step       int           // 1 to rampSteps; 0 before the first read
	served     time.Duration // in this step, before stepTimer has started
	stepTimer  timer
	hasRead    bool // since the start, or since the check began to fail
	hasFailed  bool // the first read, because of an outage
	readTimer  timer
	isDrained  bool
	drainTimer timer
	isCold     bool  // the drain has lasted so long that the next read of it repeats the slow start
	idleTimer  timer // since the last read, at the full weight
	members    int
	isReadDue  bool
	isSpared   bool // as last read while its check was failing, its recovery needs no slow start
}

// NeedsReads reports whether the caller should read the group periodically, and pass the results to SetRead.
// An unhealthy member reads too, so that it knows its weight when its check passes. One at its full
// weight reads now and then, because nothing else tells it of a drain.
func (m *Machine) NeedsReads() bool {
	return m.ramp.isOn && (m.ramp.step < rampSteps || m.health.IsUnhealthy || m.ramp.isReadDue)
}

// StepWeight returns the weight of the present step of the slow start.
func (m *Machine) StepWeight() int {
	full := m.target
	if full == Default {
		full = UsualWeight
	}
	return (full*m.ramp.step + rampSteps - 1) / rampSteps
}

// SetRead reports the result of a read.
func (m *Machine) SetRead(read Read) {
	r := &m.ramp
	r.isDrained, r.hasFailed = read.IsDrained, false
	r.isReadDue, r.idleTimer, r.members = false, timer{}, read.Members
	r.isCold = r.isCold && r.isDrained
	r.hasRead = r.hasRead || read.Peers == PeersEstablished
	switch {
	case m.health.IsUnhealthy && r.step > 0:
		r.isSpared = read.Peers != PeersEstablished || read.IsKept
	case read.Peers == PeersEstablished && r.isCold:
		r.takeStep(1)
	case read.Peers == PeersEstablished:
		r.step = max(r.step, 1)
	case read.Peers == PeersMigrated && r.step == 0:
		r.isOn = false
	case read.Peers == PeersNew || read.Peers == PeersMigrated:
		r.step = rampSteps
	case r.hasRead: // a registry that is down or has restarted changes nothing
	case read.Peers == PeersUnavailable:
		r.hasFailed = true
	case read.Peers == PeersDenied && r.step == 0: // an error in the configuration keeps a new member out
	default:
		r.step = rampSteps
	}
}

func (r *ramp) changeHealth(isUnhealthy bool) {
	if isUnhealthy {
		r.hasRead, r.hasFailed = false, false
	} else if r.step > 0 && !r.isSpared {
		r.takeStep(1)
	}
	r.isSpared = false
}

func (r *ramp) takeStep(step int) { r.step, r.served, r.stepTimer = step, 0, timer{} }

func (m *Machine) stepRamp() {
	r := &m.ramp
	if !r.hasFailed {
		r.readTimer = timer{}
	} else if m.hasElapsed(&r.readTimer, firstReadTimeout) {
		r.step = rampSteps
	}
	if r.step == 0 {
		return
	}
	// A step counts only once it is stored, so a process that was paused takes just one.
	isServing := r.step < rampSteps && m.isReady() && !r.isDrained && m.stored == m.rampWeights()
	if isServing && m.hasElapsed(&r.stepTimer, m.options.SlowStart/(rampSteps-1)-r.served) {
		r.takeStep(r.step + 1)
	} else if !isServing && r.stepTimer.isStarted {
		r.served += m.now - r.stepTimer.start
		r.stepTimer = timer{}
	}
	m.watchForDrain()
	m.phase, m.wanted = Serving, m.rampWeights()
}

func (m *Machine) watchForDrain() {
	r, interval := &m.ramp, max(m.options.SlowStart/2, minDrainInterval, time.Duration(m.ramp.members)*intervalPerMember)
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
