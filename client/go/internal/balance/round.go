// SPDX-License-Identifier: MIT

package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"regfast/internal/ring"
)

// These durations are numbers of rounds.
const (
	smoothingRounds   = 4
	settledAge        = 2
	streakRounds      = 20
	recalledRounds    = 2160
	maxUnlistedRounds = 6
)

const (
	// Each round multiplies the remembered and the inherited loads by these factors.
	rememberedDecay = 0.9999
	inheritedDecay  = 0.998
	// inheritedShare is the share of the fair load that an inherited point is first assumed to have.
	inheritedShare = 0.25
	maxHolds       = 2
	maxReport      = 1<<53 - 1
)

// An average is exponential, but starts as a plain mean.
type average struct {
	value float64
	age   int
}

func (a *average) add(sample float64) {
	a.age = min(a.age+1, smoothingRounds)
	a.value += (sample - a.value) / float64(a.age)
}

// A Group is what a member's copy shows. The zero value is that of a member which only reports.
type Group struct {
	// Ring is nil unless the member is in a v2 ring.
	Ring *ring.Ring
	// Self is the member's index in Ring.
	Self int
	// Reports and IDs have the same order as the members of Ring.
	Reports []Report
	IDs     []string
	// Pins has the positions that are pinned to this member.
	Pins []uint64

	// IsCurrent is set if the copy is current, and lists this instance.
	IsCurrent bool
	// IsOff is set if an operator has turned rebalancing off.
	IsOff bool
	// Disabled has the disabled points that the copy lists for this member.
	Disabled string
	// IsMoving is set if the member sends or awaits a transfer, or any member has a next weight.
	IsMoving bool
}

// A Member runs the rounds of one registration.
type Member struct {
	Meter
	// Report is the load to publish. It is 0 before the first round.
	Report   uint64
	Disabled string
	// Move names the load and the main peer of the last change of Disabled, or is empty.
	Move    string
	Largest LargestKey

	holdRounds int
	random     *rand.Rand
	ring       *ring.Ring
	// points has the member's points in ring. It is indexed by their numbers, as are loads and rememberedLoads.
	points   []ring.Point
	pinCount int
	isOff    bool

	loads []average
	// rememberedLoads has the load that each point had when it was disabled. An inherited point has none.
	rememberedLoads map[int]float64
	// inheritedShare is the share of the fair load that is assumed for an inherited point.
	inheritedShare float64
	// otherLoad is the load of the keys that none of the points owns.
	otherLoad average
	// squares averages the squared costs, from which the noise of the load is estimated.
	squares average

	// holdRoundsLeft counts the further rounds without a decision. It is negative if this round may have one.
	holdRoundsLeft int
	// heldRounds counts the consecutive rounds in a hold since the last move.
	heldRounds int
	// streak counts the steady rounds above the band, or if it is negative, those below the band.
	streak int
	// recallRoundsLeft is positive while the last recall counts as recent.
	recallRoundsLeft int
	// unlistedRounds counts the consecutive rounds in which the group has listed another set than Disabled.
	unlistedRounds int
}

// NewMember returns a member without load. Set Disabled to inherit the points of an earlier instance.
func NewMember(holdRounds int, random *rand.Rand) *Member {
	return &Member{
		holdRounds:      holdRounds,
		random:          random,
		rememberedLoads: map[int]float64{},
		inheritedShare:  inheritedShare,
	}
}

func isNear(load, report, margin float64) bool {
	return math.Abs(load-report) <= significant*report+margin
}

// Round takes the costs of the last minutes from the meter, and updates Report and Disabled.
func (m *Member) Round(minutes float64, g Group) {
	m.holdRoundsLeft--
	m.recallRoundsLeft--
	m.smooth(minutes)
	m.followRing(g)
	m.heldRounds++
	if m.holdRoundsLeft < 0 {
		m.heldRounds = 0
	}
	load := m.otherLoad.value
	deviation := math.Sqrt(m.squares.value / (2 * smoothingRounds))
	for _, a := range m.loads {
		load += a.value
	}
	if m.Report == 0 || !isNear(load, float64(m.Report), 2*deviation) {
		m.Report = uint64(min(max(math.Round(load), 1), maxReport))
	}

	if !g.IsCurrent {
		return
	}
	m.followListing(g)
	isListed := m.unlistedRounds == 0
	takesPart := g.Ring != nil && g.Reports[g.Self] != (Report{})
	if isListed && takesPart && !g.IsOff && !g.IsMoving {
		m.rebalance(load, deviation, g)
	}
}

// rebalance compares the member's load with the group's mean, and makes a decision if one is due.
func (m *Member) rebalance(load, deviation float64, g Group) {
	listed := g.Reports[g.Self]
	d := decision{
		Report:              Report{load, listed.Weight},
		mean:                meanOf(g.Reports),
		noise:               3 * deviation,
		peers:               g.Reports,
		hasRecalledRecently: m.recallRoundsLeft > 0,
	}
	switch {
	case !isNear(load, listed.Load, d.noise):
		return
	case d.isAbove():
		m.streak = max(m.streak, 0) + 1
	case d.isBelow():
		m.streak = min(m.streak, 0) - 1
	default:
		m.streak = 0
	}
	// Without a limit, a flapping member would keep all the others in their holds.
	mayDecide := m.holdRoundsLeft < 0 || m.heldRounds > maxHolds*m.holdRounds
	if !mayDecide {
		return
	}
	isDrawn := m.drawDecision()
	if isDrawn {
		m.decide(d, g)
	}
}

// drawDecision chooses at random whether this round has a decision, so that members rarely decide together.
func (m *Member) drawDecision() bool {
	if m.streak == 0 {
		// Within the band, a decision can only recall points.
		return m.Disabled != "" && m.random.IntN(streakRounds) == 0
	}
	return max(m.streak, -m.streak) >= streakRounds && m.random.IntN(2) == 0
}

// smooth empties the meter into the moving averages, and lets the remembered loads decay.
func (m *Member) smooth(minutes float64) {
	var total, other float64
	for number := range m.loads {
		cost := take(&m.Meter.points[number])
		m.loads[number].add(cost / minutes)
		total += cost
	}
	for i := range m.others {
		other += take(&m.others[i])
	}
	m.otherLoad.add(other / minutes)
	m.squares.add((total + other + take(&m.excess)) / (minutes * minutes))
	m.inheritedShare *= inheritedDecay
	for number := range m.rememberedLoads {
		m.rememberedLoads[number] *= rememberedDecay
	}
}

// followRing computes the arcs, and starts a hold if the member has received load.
func (m *Member) followRing(g Group) {
	if g.Ring == m.ring {
		return
	}
	old := m.points
	m.ring = g.Ring
	m.points = nil
	if g.Ring != nil {
		m.points = g.Ring.PointsOf(g.Self)
	}
	m.loads = append(m.loads, make([]average, max(len(m.points)-len(m.loads), 0))...)
	arcOf := func(points []ring.Point, number int) uint64 {
		if number >= len(points) {
			return 0
		}
		return points[number].Arc
	}
	hasReceived := len(g.Pins) > m.pinCount
	for number := range m.loads {
		before := arcOf(old, number)
		after := arcOf(m.points, number)
		if before != after {
			m.loads[number].age = 0
			m.otherLoad.age = 0
		}
		if after == 0 {
			m.loads[number].value = 0
		}
		hasReceived = hasReceived || after > before
	}
	m.pinCount = len(g.Pins)
	if hasReceived {
		m.holdRoundsLeft = m.holdRounds
	}
	m.setArcs(m.points)
}

// followListing compares the disabled points with those that the group lists for this member. It enables all
// points if the registries do not take the set, or if an operator has turned rebalancing off.
func (m *Member) followListing(g Group) {
	m.isOff = g.IsOff
	m.unlistedRounds++
	if g.Disabled == m.Disabled {
		m.unlistedRounds = 0
	}
	if g.IsOff || m.unlistedRounds >= maxUnlistedRounds {
		m.Disabled = ""
		m.Move = ""
	}
}

// findCandidates returns the points that a decision may disable or enable.
func (m *Member) findCandidates(d decision, g Group) []candidate {
	var candidates []candidate
	for number, p := range m.points {
		remembered, isKnown := m.rememberedLoads[number]
		if !isKnown {
			remembered = d.fair(m.inheritedShare)
		}
		c := candidate{
			number:      number,
			isDisabled:  ring.IsDisabled(m.Disabled, number),
			load:        m.loads[number].value,
			peer:        p.Next,
			isInherited: !isKnown,
		}
		if c.isDisabled {
			c.load = remembered
		} else if m.loads[number].age < settledAge || slices.ContainsFunc(g.Pins, p.Owns) {
			continue
		}
		if number > 0 && p.Next != g.Self && g.Reports[p.Next] != (Report{}) {
			candidates = append(candidates, c)
		}
	}
	return candidates
}

// decide disables or enables the points that the decision chooses, and starts a hold if there are any.
func (m *Member) decide(d decision, g Group) {
	candidates := m.findCandidates(d, g)
	numbers, isRecall := d.choose(slices.Clone(candidates), m.random.IntN(len(m.points)))
	if isRecall {
		m.recallRoundsLeft = recalledRounds
	}
	for _, number := range numbers {
		m.Disabled = ring.Toggle(m.Disabled, number)
		m.rememberedLoads[number] = m.loads[number].value
	}
	if len(numbers) > 0 {
		m.holdRoundsLeft = m.holdRounds
		m.streak = 0
		m.heldRounds = 0
		m.describeMove(candidates, g)
	}
}

// describeMove names the peer of the heaviest point that has moved.
func (m *Member) describeMove(candidates []candidate, g Group) {
	heaviest := candidate{load: -1}
	total := 0.0
	for _, c := range candidates {
		if c.isDisabled == ring.IsDisabled(m.Disabled, c.number) {
			continue
		}
		total += c.load
		if c.load > heaviest.load {
			heaviest = c
		}
	}
	m.Move = fmt.Sprintf("%.0f %s", total, g.IDs[heaviest.peer])
}

// State is what a member that rebalances tells operators.
func (m *Member) State() string {
	if m.isOff {
		return "off"
	}
	if m.holdRoundsLeft >= 0 {
		return "hold"
	}
	return "active"
}
