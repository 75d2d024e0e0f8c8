// SPDX-License-Identifier: MIT

package lifecycle

import "time"

// These stand in place of a weight.
const (
	Default = -1 // the registry chooses the weight
	None    = -1 // no next weight is announced
)

// UsualWeight is the default weight, except in a group that has come from the Go registry.
const UsualWeight = 1000

// StatusJoining is the status of an exclusive member until it has taken its first weight.
const StatusJoining = "joining"

// trialOutput explains the health of a member that is on trial.
const trialOutput = "it has not received entries from another member yet"

// A Handover says how a member moves its entries.
type Handover uint8

// The kinds of handover.
const (
	NoHandover Handover = iota
	BestEffort
	Exclusive
)

// Options do not change during a member's life.
type Options struct {
	Weight         int // or Default
	Handover       Handover
	Limit          time.Duration // of one handover
	SlowStart      time.Duration // 0 turns it off; it needs NoHandover
	StartUnhealthy bool
}

// A Phase is a part of a member's life. Only Announcing is ever followed by an earlier phase.
type Phase uint8

// The phases.
const (
	Reading    Phase = iota // it must know its group first, and publishes nothing
	Joining                 // it has the weight 0 until its handover lets it take keys
	Serving                 // it has its weight, or a step of its slow start
	Announcing              // it waits for the copies that precede a new weight
	Leaving                 // it gives up its keys, and accepts no other weight
	Left                    // it deregisters
)

// An Outcome says how a member has left.
type Outcome uint8

// The outcomes.
const (
	Clean       Outcome = iota
	Unconfirmed         // it has drained without knowing that it was out of the ring
	Crashed             // it still had keys to hand over, and must deregister as crashed
)

// A Failure says why a member is unhealthy. The values are those of the binary protocol.
type Failure uint8

// The failures.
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
	Weight           int // or Default
	NextWeight       int // or None
	SlowStartPercent int // 0 with the full weight
}

// A Report is the result of a round of load measurement and rebalancing.
type Report struct {
	Load              uint64
	Disabled          string
	LargestKeyPercent int
	State, Move       string // of rebalancing, for operators
}

// Fields are all that a member publishes and can change, apart from its address.
type Fields struct {
	Weights
	Health
	Report
	Status  string // empty without the exclusive handover
	Problem string // of the exclusive handover, or empty
}

// Transfers are the answers of a member's handover. They are based on the same copy as the Group.
type Transfers struct {
	HasCopies bool // the copies for the next ring are complete in both directions

	// Only the exclusive handover sets these.
	IsFounded bool   // the member may take its first weight, unless it is on trial
	IsOnTrial bool   // it has yet to show that it can receive entries
	HasKeys   bool   // leaving now would lose state
	IsTrying  bool   // it has keys, and has not given up handing them over
	Status    string // what the member publishes once it has joined
	Problem   string // what it publishes about a move that is stuck, or empty
}

// A Member is an entry of the group's list.
type Member struct {
	HasOwnID, IsSelf             bool
	IsHealthy, InRing, IsDrained bool
	NextWeight                   int // or None
}

// A Group summarizes what a member's watch shows. It is the zero value without a watch.
type Group struct {
	HasCopy       bool
	IsUnknown     bool   // a registry that has just started cannot tell whether the group has members
	IsUnusable    bool   // the watch is refused, or the group allows no handover
	Registry      uint64 // the instance of the registry from which the copy comes
	DefaultWeight int    // that the registry would give this member

	self Member // the zero value if it is not listed

	// These describe the members with other ids.
	hasOthers, hasHealthyOwner, hasLastingOwner, hasJoiner bool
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
		g.hasJoiner = g.hasJoiner || m.IsHealthy && m.NextWeight > 0
	}
}
