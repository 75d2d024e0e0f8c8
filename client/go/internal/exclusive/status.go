// SPDX-License-Identifier: MIT

package exclusive

// This file tells the lifecycle, the application and the operator how the handover is doing.

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"regfast/internal/lifecycle"
)

const (
	statusEmpty = "empty" // of a member that neither keeps nor expects keys

	// MaxProblemSize bounds the text of a problem, in bytes.
	MaxProblemSize = 255
	maxPeerSize    = 64
)

// An Event is a sentence for the log.
type Event string

// The events. All but the first two are warnings.
const (
	Sent              Event = "keys have been handed over"
	Received          Event = "keys have been received"
	KeptAsSpares      Event = "a transfer has no outcome, so its entries are kept but not served"
	GroupEnded        Event = "no other member remains in the group, so the state of this member's keys ends with it"
	LostToPlainMember Event = "keys were dropped for their new owner, because it has no exclusive handover"
	LostToPlacement   Event = "keys were dropped, because the placement has changed"
	LostByLeaving     Event = "the member has left without handing over all keys, so they will be reset"
)

// A Cause is a word, and a sentence with the remedy. PEER stands for the other member's id.
type Cause string

// The causes.
const (
	Unreachable  Cause = "unreachable: messages do not reach PEER; check the firewall, and its address, TLS and handover path, or drain it"
	WrongSecret  Cause = "denied: PEER does not accept this member's secret; give all members the same one"
	Unanswered   Cause = "unanswered: PEER cannot reach this member; check the firewall, and this member's address, secret, TLS and handover path"
	Declined     Cause = "declined: PEER does not accept its keys yet; check that both members reach the registries"
	Rejected     Cause = "rejected: PEER does not take some keys; see its log, and repair or drain it"
	Interrupted  Cause = "interrupted: messages with entries break off between this member and PEER; see both logs, and check limits on a request's size and time"
	InstallFails Cause = "install: this member cannot install entries from PEER; see its log, and deploy a version that reads their format"
	PackFails    Cause = "pack: this member cannot pack the entries for PEER; see its log, and undo the move or pin the key to this member"
	Oversized    Cause = "oversized: an entry for PEER exceeds 16 MiB; undo the move or pin its key to this member, and split the value"
	KeysAreBusy  Cause = "busy: keys for PEER wait for requests that do not end; end those, or undo the move"
	Blocked      Cause = "blocked: the application's install, drop, reset or conflict function hangs or keeps failing; see this member's log"
	OldVersion   Cause = "version: PEER runs regfast 0.2, which cannot exchange keys with this release; stop it, or upgrade it through 0.3"
)

// A Problem keeps keys from moving, or the member from joining. The zero value is none.
type Problem struct {
	Cause Cause
	Peer  string
}

func (p Problem) String() string {
	return strings.Replace(string(p.Cause), "PEER", strings.ToValidUTF8(p.Peer[:min(len(p.Peer), maxPeerSize)], ""), 1)
}

// Stats has the counters that regfast.HandoverStats describes.
type Stats struct{ Sent, Received, Failed, Resets, Refused, Conflicts, MessagesFailed uint64 }

type diagnosis struct {
	stats          Stats
	problem        Problem
	lastProblem    Problem // since it began to leave
	loss           Event   // the last one since the member has had exactly its own keys, or empty
	installProblem Problem
	installErrorAt time.Duration
	isReady        bool
}

// Stats returns the counters.
func (m *Machine) Stats() Stats { return m.stats }

// Refused counts a message that got the reply Denied or Invalid.
func (m *Machine) Refused() {
	m.stats.Refused++
	m.stats.MessagesFailed++
}

// Problem returns what the last step has found.
func (m *Machine) Problem() Problem { return m.problem }

// LastProblem explains why a member has left with keys. It may be the zero value.
func (m *Machine) LastProblem() Problem { return m.lastProblem }

// lose reports keys that the caller drops although nobody has taken them.
func (m *Machine) lose(keys Set, event Event, peer Member) {
	// A member without entries fails too if its work goes on beside that of the next owner.
	abandonsWork := m.isLeaving && len(m.host.Busy(keys)) > 0
	if len(keys) > 0 && (!m.options.IsStateless || abandonsWork) {
		m.loss = event
		m.stats.Failed++
		m.host.Log(event, peer, keys)
	}
}

func (m *Machine) noteInstallation(a *Arrival) {
	if !a.hasInstallError {
		return
	}
	m.stats.MessagesFailed++
	m.installErrorAt = m.now
	if m.installProblem.Cause == "" {
		m.installProblem = Problem{InstallFails, a.sender.ID}
	}
	if a.kind == Sample {
		m.turnPause = min(m.turnPause+m.window, giveUpAfter*m.limit)
		m.turnEnd = m.now + m.turnPause
	}
}

// noteFailedTurn keeps the peer while the cause is the same, so that the metadata does not change with each turn.
func (m *Machine) noteFailedTurn(p *peer) {
	cause := Interrupted
	if !m.hasSample && m.now >= p.out.silentSince+m.window {
		cause = p.out.whySilent()
	}
	if cause != m.trialProblem.Cause {
		m.trialProblem = Problem{cause, p.ID}
	}
}

func (o *outbound) whySilent() Cause {
	switch o.reply {
	case OK:
		return Unanswered
	case Denied:
		return WrongSecret
	case Retry:
		return Declined
	}
	return Unreachable
}

func (m *Machine) diagnose() {
	for _, p := range m.peers {
		if o := &p.out; len(o.keys) == 0 && o.transfer == nil {
			o.obstacle, o.stuckSince = "", m.now
		}
	}
	if m.hasJoined && (m.now >= m.installErrorAt+m.limit || !m.isBusy()) {
		m.installProblem = Problem{}
	}
	if m.loss != "" && len(m.owned) > 0 && !m.isLeaving && m.IsSettled() {
		m.loss = ""
	}
	if self := m.view.find(m.options.Self); !m.isReady && self.State == Running && self.IsHealthy && !self.IsJoining {
		m.isReady = m.admitted.Ranges.covers(m.owned)
	}
	if m.problem = m.findProblem(); m.problem.Cause != "" || !m.isLeaving {
		m.lastProblem = m.problem
	}
}

func (m *Machine) findProblem() Problem {
	isSlowCleanup := func(c *Cleanup) bool { return c.isStarted && m.now > c.startedAt+m.limit }
	isSlowArrival := func(a *Arrival) bool { return !a.isReading && m.now > a.progressAt+m.limit }
	switch {
	case m.loss != "":
		return Problem{Cause: Cause("lost: " + m.loss)}
	case slices.ContainsFunc(m.cleanups, isSlowCleanup) || slices.ContainsFunc(m.arrivals, isSlowArrival):
		return Problem{Cause: Blocked}
	case m.installProblem.Cause != "":
		return m.installProblem
	case m.isOnTrial:
		return m.trialProblem
	}
	for _, p := range m.peers {
		if cause := m.whyStuck(p); cause != "" {
			return Problem{cause, p.ID}
		}
	}
	return Problem{}
}

func (m *Machine) whyStuck(p *peer) Cause {
	switch o := &p.out; {
	case len(o.keys) == 0 && o.transfer == nil && !o.question.isOpen():
		return ""
	case m.now >= o.silentSince+m.window:
		return o.whySilent()
	case m.now < o.stuckSince+m.window:
		return ""
	case p.Version == Version1:
		return OldVersion
	case o.obstacle != "" || o.transfer != nil || o.isGathering:
		return o.obstacle
	case !o.isAccepted:
		return Declined
	case o.stopped.covers(o.keys):
		return KeysAreBusy
	}
	return ""
}

// Ready returns nil from when the member has founded its group or has served all its keys, until it has left.
func (m *Machine) Ready() error {
	switch {
	case m.hasLeft:
		return errors.New("it has left its group")
	case m.isReady:
		return nil
	case m.problem.Cause != "":
		return errors.New(m.problem.String())
	case m.hasJoined:
		return errors.New("it is waiting for its keys")
	}
	return errors.New("it has not joined its group yet")
}

// Transfers answers the questions of the member's lifecycle.
func (m *Machine) Transfers() lifecycle.Transfers {
	hasKeys := !m.canLeave()
	return lifecycle.Transfers{
		IsFounded: m.hasJoined || m.isOnTrial,
		IsOnTrial: m.isOnTrial,
		HasKeys:   hasKeys,
		IsTrying:  hasKeys && (!m.hasGivenUp() || len(m.sending()) > 0),
		Status:    m.status(),
		Problem:   m.problem.String(),
	}
}

// isBusy reports whether keys are on their way to or from the member.
func (m *Machine) isBusy() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool {
		isNeeded := m.now < p.in.neededUntil && !p.hasDeparted() // without the outcome, its keys would become spares
		return isNeeded || len(p.in.expected) > 0 || p.in.arrival != nil && p.in.arrival.kind == Transfer || p.out.transfer != nil
	})
}

// IsSettled reports whether the member serves exactly the keys that it owns, and no others are on their way.
func (m *Machine) IsSettled() bool {
	return !m.isBusy() && slices.Equal(m.kept, m.owned) && slices.Equal(m.admitted.Ranges, m.owned)
}

// status returns the value of the metadata for a member that has taken its weight.
func (m *Machine) status() string {
	if len(m.kept) == 0 && !m.isBusy() {
		return statusEmpty
	}
	share := m.kept.minus(m.owned).union(m.sending()).Share()
	return strconv.FormatFloat(math.Ceil(share*1e4)/1e4, 'f', -1, 64)
}
