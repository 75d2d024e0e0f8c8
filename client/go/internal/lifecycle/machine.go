// SPDX-License-Identifier: MIT

// Package lifecycle decides what a member publishes, from its start until it has left. Its rules are in
// docs/internals/lifecycle.md, and tests/vectors/lifecycle checks them in every library.
//
// A [Machine] has no sockets, clocks or goroutines. Its caller reports requests and events, one at a time,
// and calls [Machine.Step] after each. A time is the duration since any fixed moment.
package lifecycle

import (
	"errors"
	"math"
	"time"
)

// Never is the result of a step that only an event must follow.
const Never = time.Duration(math.MaxInt64)

const (
	refusalDelay   = 2 * time.Second // until refused weights are tried again
	statusInterval = time.Second     // limits the updates that every watch of the group gets
)

// The errors of requests.
var (
	ErrClosed  = errors.New("the member is leaving, has left or was deleted")
	ErrInvalid = errors.New("an exclusive member announces no weights")
)

type leaseState uint8

const (
	unregistered leaseState = iota // no registry has ever stored the lease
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

	// The inputs of the current step, and its result.
	now, wake time.Duration
	group     Group
	transfers Transfers

	target int     // the weight that the application has asked for
	wanted Weights // that the member publishes unless they are refused
	health Health
	report Report
	ramp   ramp

	lease      leaseState
	stored     Weights
	refused    Weights
	isRefused  bool // the wanted weights are the refused ones
	retryTimer timer

	copyTimer   timer
	announcedAt uint64 // the registry's instance; 0 if it is not known
	incomplete  int
	statusTimer timer

	isClosing                bool
	drainDelay, storeTimeout time.Duration
	leaveTimer, drainTimer   timer
	hasJoined                bool // before it began to leave
	outcome                  Outcome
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
	switch {
	case m.options.Handover == Exclusive && m.phase <= Joining: // the join goes on with this weight
	case mayAnnounce && m.canAnnounce():
		m.phase = Announcing
		m.announce()
	default:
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
	m.phase, m.drainDelay, m.storeTimeout = Leaving, drainDelay, storeTimeout
	m.setTarget(0)
	if m.canAnnounce() {
		m.announce()
	} else {
		m.take()
	}
}

// Close leaves at once.
func (m *Machine) Close() { m.isClosing = true }

// Stored reports that a registry has stored the lease with these weights.
func (m *Machine) Stored(weights Weights, isStandby bool) {
	if m.lease == deleted {
		return
	}
	m.stored, m.lease = weights, joined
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
		m.wanted.Weight = fallback.Weight // the announced weight has superseded the refused one
		return
	}
	m.refused, m.isRefused, m.retryTimer = weights, true, timer{}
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
	m.now, m.wake, m.group, m.transfers = now, Never, group, transfers
	m.advance()
	if m.phase == Left {
		return Never
	}
	if m.phase != Reading {
		status, problem := m.chooseStatus()
		m.fields = Fields{m.chooseWeights(), m.chooseHealth(), m.report, status, problem}
	}
	return m.wake
}

// advance may pass through several phases.
func (m *Machine) advance() {
	// A deleted exclusive member goes on, because it has yet to hand over its keys.
	if m.isClosing || m.lease == deleted && m.options.Handover != Exclusive {
		m.end()
		return
	}
	if m.ramp.isOn {
		m.stepRamp()
		return
	}
	if m.phase == Reading && (m.options.Handover != Exclusive || m.group.HasCopy || m.group.IsUnknown) {
		m.phase = Joining
	}
	switch m.phase {
	case Joining:
		if m.join() {
			m.serve()
		}
	case Announcing:
		if m.awaitCopies() {
			m.serve()
		}
	case Leaving:
		if m.leave() {
			m.end()
		}
	}
}

// chooseWeights is the one place that decides the published weights.
func (m *Machine) chooseWeights() Weights {
	m.isRefused = m.isRefused && m.refused == m.wanted
	if m.isRefused && !m.hasElapsed(&m.retryTimer, refusalDelay) {
		return m.fallback()
	}
	return m.wanted
}

// fallback returns the wanted weights without all that may need more ring points than are stored.
func (m *Machine) fallback() Weights {
	w := m.wanted
	if w.Weight == Default || w.Weight > max(m.stored.Weight, 0) {
		w.Weight, w.SlowStartPercent = m.stored.Weight, m.stored.SlowStartPercent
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

// chooseStatus changes both together, so that nobody sees an empty member without the report of its loss.
func (m *Machine) chooseStatus() (status, problem string) {
	if m.options.Handover != Exclusive {
		return "", ""
	}
	t, f := &m.transfers, &m.fields
	if m.phase == Joining {
		return StatusJoining, t.Problem
	}
	if t.Status == f.Status && t.Problem == f.Problem || m.statusTimer.isStarted && !m.hasElapsed(&m.statusTimer, statusInterval) {
		return f.Status, f.Problem
	}
	m.statusTimer = timer{m.now, true}
	return t.Status, t.Problem
}

// hasElapsed reports whether a timer has run for a duration, and otherwise asks for a step then.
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
	m.target, m.wanted.NextWeight = weight, None
	m.ramp.isOn, m.isRefused = false, false
	m.copyTimer, m.announcedAt = timer{}, 0
}

func (m *Machine) take() { m.wanted = Weights{Weight: m.target, NextWeight: None} }

func (m *Machine) serve() {
	m.phase = Serving
	m.take()
}

func (m *Machine) end() {
	m.phase, m.ramp.isOn, m.isRefused = Left, false, false
	if m.transfers.HasKeys {
		m.outcome = Crashed
	}
}
