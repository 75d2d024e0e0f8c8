// SPDX-License-Identifier: MIT

package lifecycle

import "time"

// These stand in place of a weight.
const (
	// Default lets the registry choose the weight.
	Default = -1
	// None means that no next weight is announced.
	None = -1
)

// UsualWeight is the default weight, except in the placement crc32.
const UsualWeight = 1000

// StatusJoining is the status of an exclusive member until it has taken its first weight.
const StatusJoining = "joining"

// trialOutput explains the health of a member that is on trial.
const trialOutput = "it has not received entries from another member yet"

// A Handover says how a member moves its entries.
type Handover uint8

// A member has one of these kinds of handover.
const (
	NoHandover Handover = iota
	BestEffort
	Exclusive
)

// Options do not change during a member's life.
type Options struct {
	// Weight may be Default.
	Weight   int
	Handover Handover
	// Limit is the timeout of one handover.
	Limit time.Duration
	// SlowStart is the duration of the slow start, or 0 for none. It needs NoHandover.
	SlowStart      time.Duration
	StartUnhealthy bool
}

// A Phase is a part of a member's life. Only Announcing is ever followed by an earlier phase.
type Phase uint8

const (
	// Reading means that the member must know its group first, and publishes nothing.
	Reading Phase = iota
	// Joining means that the member has the weight 0 until its handover lets it take keys.
	Joining
	// Serving means that the member has its weight, or a step of its slow start.
	Serving
	// Announcing means that the member waits for the copies that precede a new weight.
	Announcing
	// Leaving means that the member gives up its keys, and accepts no other weight.
	Leaving
	// Left means that the member deregisters.
	Left
)

// An Outcome says how a member has left.
type Outcome uint8

const (
	// Clean means that the member has left without a problem.
	Clean Outcome = iota
	// Unconfirmed means that the member has drained without knowing that it was out of the ring.
	Unconfirmed
	// Crashed means that the member still had keys to hand over, and must deregister as crashed.
	Crashed
)

// A Failure says why a member is unhealthy. The values are those of the binary protocol.
type Failure uint8

// A health check fails in one of these ways.
const (
	FailureError Failure = iota
	FailureTimeout
	FailureNeverPassed
)

// Health is the result of the application's check. The zero value is healthy.
type Health struct {
	IsUnhealthy bool
	Failure     Failure
	Output      string
}

// Weights are the fields that determine a member's share of the keys.
type Weights struct {
	// Weight may be Default.
	Weight int
	// NextWeight may be None.
	NextWeight int
	// SlowStartPercent is 0 while the member has its full weight.
	SlowStartPercent int
}

// A Report is the result of a round of load measurement and rebalancing.
type Report struct {
	Load              uint64
	Disabled          string
	LargestKeyPercent int
	// State and Move describe the rebalancing to operators.
	State, Move string
}

// Fields are all that a member publishes and can change, apart from its address.
type Fields struct {
	Weights
	Health
	Report
	// Status and Problem come from the exclusive handover, and are empty without it.
	Status  string
	Problem string
}

// Transfers are the answers of a member's handover. They are based on the same copy as the Group.
type Transfers struct {
	// HasCopies is set if the copies for the next ring are complete in both directions.
	HasCopies bool

	// Only the exclusive handover sets these.
	// IsFounded is set if the member may take its first weight, unless it is on trial.
	IsFounded bool
	// IsOnTrial is set until the member has shown that it can receive entries.
	IsOnTrial bool
	// HasKeys is set if leaving now would lose state.
	HasKeys bool
	// IsTrying is set if the member has keys, and has not given up handing them over.
	IsTrying bool
	// Status is what the member publishes once it has joined.
	Status string
	// Problem describes a move that is stuck, or is empty.
	Problem string
}

// A Member is an entry of the group's list.
type Member struct {
	HasOwnID, IsSelf             bool
	IsHealthy, InRing, IsDrained bool
	// NextWeight may be None.
	NextWeight int
}

// A Group summarizes what a member's watch shows. It is the zero value without a watch.
type Group struct {
	HasCopy bool
	// IsUnknown is set if a registry that has just started cannot tell whether the group has members.
	IsUnknown bool
	// IsUnusable is set if the watch is refused, or the group allows no handover.
	IsUnusable bool
	// Registry is the instance of the registry from which the copy comes.
	Registry uint64
	// DefaultWeight is the weight that the registry would give this member.
	DefaultWeight int

	// self is the zero value if this member is not listed.
	self Member

	// The remaining fields describe the members with other ids. An owner is a member in the ring.
	hasOthers       bool
	hasHealthyOwner bool
	// hasLastingOwner is set if an owner has not announced the weight 0.
	hasLastingOwner bool
	// hasJoiner is set if a healthy member outside the ring has announced a weight above 0.
	hasJoiner bool
}

// Add takes a member of the copy into account.
func (g *Group) Add(m Member) {
	switch {
	case m.IsSelf:
		g.self = m
	case m.HasOwnID:
		return // Another process with this member's id neither sends nor gets copies.
	case m.InRing:
		g.hasOthers = true
		g.hasHealthyOwner = g.hasHealthyOwner || m.IsHealthy
		g.hasLastingOwner = g.hasLastingOwner || m.NextWeight != 0
	default:
		g.hasOthers = true
		isJoining := m.IsHealthy && m.NextWeight > 0
		g.hasJoiner = g.hasJoiner || isJoining
	}
}
