// SPDX-License-Identifier: MIT

// Package lifecycle decides what a member publishes, from its start until it has left. Its rules are in
// docs/internals/lifecycle.md, and tests/vectors/lifecycle checks them in every library.
//
// A [Machine] has no sockets, clocks or goroutines. Its caller reports requests and events, one at a time,
// and calls [Machine.Step] after each. A time is the duration since any fixed moment.
//
// A member passes through these phases. It may skip some, and may begin to leave in any of them.
//
//	Reading -> Joining -> Serving -> Leaving -> Left
//	                       |   ^
//	                       v   |
//	                     Announcing
package lifecycle

import (
	"errors"
	"math"
	"time"
)

// Never is the result of a step that only an event must follow.
const Never = time.Duration(math.MaxInt64)

const (
	// refusalDelay is the time until refused weights are tried again.
	refusalDelay = 2 * time.Second
	// statusInterval is the least time between changes of the status, each of which reaches every watch of the
	// group.
	statusInterval = time.Second
)

// Requests fail with these errors.
var (
	ErrClosed  = errors.New("the member is leaving, has left or was deleted")
	ErrInvalid = errors.New("an exclusive member announces no weights")
)

type leaseState uint8

const (
	// A lease is unregistered until a registry stores it for the first time.
	unregistered leaseState = iota
	joined
	standby
	lost
	deleted
)

// A timer starts when hasElapsed first asks for it. The zero value has not started.
type timer struct {
	start     time.Duration
	isStarted bool
}

// A Machine has the state of one member.
type Machine struct {
	options Options
	phase   Phase
	fields  Fields

	// now, group and transfers are the inputs of the current step. wake is its result.
	now, wake time.Duration
	group     Group
	transfers Transfers

	// target is the weight that the application has asked for.
	target int
	// wanted has the weights that the member publishes unless they are refused.
	wanted Weights
	health Health
	report Report
	ramp   ramp

	lease   leaseState
	stored  Weights
	refused Weights
	// isRefused is set while the wanted weights are the refused ones.
	isRefused  bool
	retryTimer timer

	copyTimer timer
	// announcementRegistry is the instance of the registry that was watched when the wait for copies began, or 0.
	announcementRegistry uint64
	incomplete           int
	statusTimer          timer

	isClosing                bool
	drainDelay, storeTimeout time.Duration
	leaveTimer, drainTimer   timer
	// hasJoined is set if the member had joined before it began to leave.
	hasJoined bool
	outcome   Outcome
}

// New returns a member in the phase Reading.
func New(options Options) *Machine {
	m := &Machine{options: options, target: options.Weight, wanted: Weights{NextWeight: None}}
	m.ramp.isOn = options.SlowStart > 0
	if options.StartUnhealthy {
		m.health = Health{IsUnhealthy: true, Failure: FailureNeverPassed}
	}
	m.fields.NextWeight = None
	return m
}

// Phase returns the member's phase.
func (m *Machine) Phase() Phase { return m.phase }

// Fields returns what the member publishes in the phases between Reading and Left.
func (m *Machine) Fields() Fields { return m.fields }

// IsStarting reports whether the member has neither announced nor taken its first weight.
func (m *Machine) IsStarting() bool { return m.phase <= Joining && m.wanted.NextWeight == None }

// IsHealthy reports the result of the application's own check.
func (m *Machine) IsHealthy() bool { return !m.health.IsUnhealthy }

// IsRefused reports whether the member keeps an earlier weight, because the registries refuse the new one.
func (m *Machine) IsRefused() bool { return m.isRefused }

// Incomplete counts the weights that the member has taken although copies were missing.
func (m *Machine) Incomplete() int { return m.incomplete }

// Outcome is valid in the phase Left.
func (m *Machine) Outcome() Outcome { return m.outcome }

// SetWeight asks for a weight, and ends a slow start. With mayAnnounce, the handover's copies precede it.
func (m *Machine) SetWeight(weight int, mayAnnounce bool) error {
	if m.phase >= Leaving || m.lease == deleted {
		return ErrClosed
	}
	m.setTarget(weight)
	if m.options.Handover == Exclusive && m.phase <= Joining {
		// The join goes on with the new target.
		return nil
	}
	if mayAnnounce && m.canAnnounce() {
		m.phase = Announcing
		m.announce()
	} else {
		m.serve()
	}
	return nil
}

// SetNextWeight announces a weight or None, for an application that moves its entries itself. A slow start
// ends with the full weight, and a handover with the present one.
func (m *Machine) SetNextWeight(weight int) error {
	if m.phase >= Leaving || m.lease == deleted {
		return ErrClosed
	}
	if m.options.Handover == Exclusive {
		return ErrInvalid
	}
	present := m.wanted.Weight
	if m.ramp.isOn {
		present = m.target
	}
	m.setTarget(present)
	m.serve()
	m.wanted.NextWeight = weight
	return nil
}

// SetHealth reports the result of the application's check.
func (m *Machine) SetHealth(health Health) {
	if health.IsUnhealthy && m.health.Failure == FailureNeverPassed {
		health.Failure = FailureNeverPassed
	}
	if health.IsUnhealthy != m.health.IsUnhealthy {
		m.ramp.changeHealth(health.IsUnhealthy)
	}
	m.health = health
}

// SetReport reports the result of a round of load measurement.
func (m *Machine) SetReport(report Report) { m.report = report }

// Leave begins to leave, unless that has begun. Without the exclusive handover, the drain delay starts when
// a registry has stored the weight 0, or after storeTimeout.
func (m *Machine) Leave(drainDelay, storeTimeout time.Duration) {
	if m.phase >= Leaving {
		return
	}
	m.hasJoined = m.phase > Joining
	m.phase = Leaving
	m.drainDelay = drainDelay
	m.storeTimeout = storeTimeout
	m.setTarget(0)
	if m.canAnnounce() {
		m.announce()
	} else {
		m.takeTarget()
	}
}

// Close leaves at once.
func (m *Machine) Close() { m.isClosing = true }

// Stored reports that a registry has stored the lease with these weights.
func (m *Machine) Stored(weights Weights, isStandby bool) {
	if m.lease == deleted {
		return
	}
	m.stored = weights
	m.lease = joined
	if isStandby {
		m.lease = standby
	}
	if weights == m.refused {
		m.isRefused = false
	}
}

// Refused reports that a registry has refused these weights because of a limit, such as a quota.
func (m *Machine) Refused(weights Weights) {
	fallback := m.fallback()
	if m.lease == unregistered || weights != m.wanted || fallback == m.wanted {
		return
	}
	if m.phase != Serving && fallback.Weight != m.wanted.Weight {
		// The announced weight has superseded the refused one.
		m.wanted.Weight = fallback.Weight
		return
	}
	m.refused = weights
	m.isRefused = true
	m.retryTimer = timer{}
}

// Lost reports that the lease has expired, or that no registry accepts it any more.
func (m *Machine) Lost() {
	if m.lease == joined || m.lease == standby {
		m.lease = lost
	}
}

// Deleted reports that the instance has been deleted, which is final.
func (m *Machine) Deleted() { m.lease = deleted }

// Step applies the rules, and returns the time at which it is due again, or Never.
func (m *Machine) Step(now time.Duration, group Group, transfers Transfers) time.Duration {
	if m.phase == Left {
		return Never
	}
	m.now = now
	m.wake = Never
	m.group = group
	m.transfers = transfers
	m.advance()
	if m.phase == Left {
		return Never
	}
	if m.phase != Reading {
		status, problem := m.chooseStatus()
		weights := m.chooseWeights()
		m.fields = Fields{Weights: weights, Health: m.chooseHealth(), Report: m.report, Status: status, Problem: problem}
	}
	return m.wake
}

// advance moves the member to the phase that its inputs allow, which may be several phases ahead.
func (m *Machine) advance() {
	// A deleted exclusive member goes on, because it has yet to hand over its keys.
	endsByDeletion := m.lease == deleted && m.options.Handover != Exclusive
	if m.isClosing || endsByDeletion {
		m.end()
		return
	}
	if m.ramp.isOn {
		m.stepRamp()
		return
	}
	mustReadGroup := m.options.Handover == Exclusive && !m.group.HasCopy && !m.group.IsUnknown
	if m.phase == Reading && !mustReadGroup {
		m.phase = Joining
	}
	switch m.phase {
	case Joining:
		mayServe := m.join()
		if mayServe {
			m.serve()
		}
	case Announcing:
		mayServe := m.awaitCopies()
		if mayServe {
			m.serve()
		}
	case Leaving:
		mayDeregister := m.leave()
		if mayDeregister {
			m.end()
		}
	}
}

// chooseWeights is the one place that decides the published weights.
func (m *Machine) chooseWeights() Weights {
	m.isRefused = m.isRefused && m.refused == m.wanted
	if !m.isRefused {
		return m.wanted
	}
	isRetryDue := m.hasElapsed(&m.retryTimer, refusalDelay)
	if !isRetryDue {
		return m.fallback()
	}
	return m.wanted
}

// fallback returns the wanted weights without all that may need more ring points than are stored.
func (m *Machine) fallback() Weights {
	w := m.wanted
	if w.Weight == Default || w.Weight > max(m.stored.Weight, 0) {
		w.Weight = m.stored.Weight
		w.SlowStartPercent = m.stored.SlowStartPercent
	}
	if w.NextWeight > 0 {
		w.NextWeight = None
	}
	return w
}

// chooseHealth keeps a member that is on trial from hiding a running instance with its id.
func (m *Machine) chooseHealth() Health {
	switch {
	case !m.transfers.IsOnTrial:
		return m.health
	case m.health.IsUnhealthy:
		return Health{IsUnhealthy: true, Failure: FailureNeverPassed, Output: m.health.Output}
	}
	return Health{IsUnhealthy: true, Failure: FailureNeverPassed, Output: trialOutput}
}

// chooseStatus returns the status and the problem to publish. They change together, so that nobody sees an
// empty member without the report of its loss.
func (m *Machine) chooseStatus() (status, problem string) {
	if m.options.Handover != Exclusive {
		return "", ""
	}
	t := &m.transfers
	f := &m.fields
	if m.phase == Joining {
		return StatusJoining, t.Problem
	}
	if t.Status == f.Status && t.Problem == f.Problem {
		return f.Status, f.Problem
	}
	if m.statusTimer.isStarted {
		mayChange := m.hasElapsed(&m.statusTimer, statusInterval)
		if !mayChange {
			return f.Status, f.Problem
		}
	}
	m.statusTimer = timer{m.now, true}
	return t.Status, t.Problem
}

// hasElapsed starts a timer unless it is running, and reports whether it has run for a duration. If it has
// not, the next step is scheduled for that time.
func (m *Machine) hasElapsed(t *timer, duration time.Duration) bool {
	if !t.isStarted {
		*t = timer{m.now, true}
	}
	if end := t.start + duration; m.now < end {
		m.wake = min(m.wake, end)
		return false
	}
	return true
}

func (m *Machine) isReady() bool { return m.lease == joined && !m.health.IsUnhealthy }

// setTarget abandons the slow start or the announcement that led to the previous target.
func (m *Machine) setTarget(weight int) {
	if m.isRefused {
		m.wanted = m.fallback()
	}
	m.target = weight
	m.wanted.NextWeight = None
	m.ramp.isOn = false
	m.isRefused = false
	m.copyTimer = timer{}
	m.announcementRegistry = 0
}

// takeTarget makes the target the member's weight, and withdraws any announcement.
func (m *Machine) takeTarget() { m.wanted = Weights{Weight: m.target, NextWeight: None} }

func (m *Machine) serve() {
	m.phase = Serving
	m.takeTarget()
}

func (m *Machine) end() {
	m.phase = Left
	m.ramp.isOn = false
	m.isRefused = false
	if m.transfers.HasKeys {
		m.outcome = Crashed
	}
}
