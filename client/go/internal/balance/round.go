// SPDX-License-Identifier: MIT

package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"regfast/internal/ring"
)

// Numbers of rounds.
const (
	smoothingRounds   = 4
	settledAge        = 2
	streakRounds      = 20
	recalledRounds    = 2160
	maxUnlistedRounds = 6
)

const (
	forgetting          = 0.9999
	inheritedForgetting = 0.998
	inheritedShare      = 0.25 // of the fair load
	maxHolds            = 2
	maxReport           = 1<<53 - 1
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
	Ring    *ring.Ring // nil unless the member is in a v2 ring
	Self    int        // the member's index in it
	Reports []Report   // by index in the ring
	IDs     []string   // by index in the ring
	Pins    []uint64   // of the member

	IsCurrent bool   // so is the copy, and it lists this instance
	IsOff     bool   // an operator has turned rebalancing off
	Disabled  string // in the member's listing
	IsMoving  bool   // the member sends or awaits a transfer, or any member has a next weight
}

// A Member runs the rounds of one registration.
type Member struct {
	Meter
	Report   uint64 // 0 before the first round
	Disabled string
	Move     string // the load and the main peer of the last change of Disabled, or ""
	Largest  LargestKey

	holdRounds int
	random     *rand.Rand
	ring       *ring.Ring
	points     []ring.Point // in that ring, by number
	pins       int
	isOff      bool

	loads          []average       // by number
	remembered     map[int]float64 // by number; an inherited point has none
	inherited      float64         // the share of the fair load that is assumed for such a point
	other, squares average
	hold           int // further rounds without a decision; negative if this round may have one
	waited         int // consecutive held rounds since the last move
	streak         int // steady rounds above the band, or if negative below it
	recalled       int // rounds for which the last recall still counts
	unlisted       int
}

// NewMember returns a member without load. Set Disabled to inherit the points of an earlier instance.
func NewMember(holdRounds int, random *rand.Rand) *Member {
	return &Member{holdRounds: holdRounds, random: random, remembered: map[int]float64{}, inherited: inheritedShare}
}

func isNear(load, report, margin float64) bool {
	return math.Abs(load-report) <= significant*report+margin
}

// Round takes the costs of the last minutes from the meter, and updates Report and Disabled.
func (m *Member) Round(minutes float64, g Group) {
	m.hold--
	m.recalled--
	m.smooth(minutes)
	m.follow(g)
	if m.waited++; m.hold < 0 {
		m.waited = 0
	}
	load, deviation := m.other.value, math.Sqrt(m.squares.value/(2*smoothingRounds))
	for _, a := range m.loads {
		load += a.value
	}
	if m.Report == 0 || !isNear(load, float64(m.Report), 2*deviation) {
		m.Report = uint64(min(max(math.Round(load), 1), maxReport))
	}

	if !g.IsCurrent || !m.isListed(g) || g.IsMoving || g.Ring == nil || g.Reports[g.Self] == (Report{}) {
		return
	}
	listed := g.Reports[g.Self]
	d := decision{Report{load, listed.Weight}, meanOf(g.Reports), 3 * deviation, g.Reports, m.recalled > 0}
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
	mayDecide := m.hold < 0 || m.waited > maxHolds*m.holdRounds
	if mayDecide && m.drawDecision() {
		m.decide(d, g)
	}
}

func (m *Member) drawDecision() bool {
	if m.streak == 0 { // within the band, a decision can only recall points
		return m.Disabled != "" && m.random.IntN(streakRounds) == 0
	}
	return max(m.streak, -m.streak) >= streakRounds && m.random.IntN(2) == 0
}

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
	m.other.add(other / minutes)
	m.squares.add((total + other + take(&m.excess)) / (minutes * minutes))
	m.inherited *= inheritedForgetting
	for number := range m.remembered {
		m.remembered[number] *= forgetting
	}
}

// follow computes the arcs, and starts a hold if the member has received load.
func (m *Member) follow(g Group) {
	if g.Ring == m.ring {
		return
	}
	old := m.points
	if m.ring, m.points = g.Ring, nil; g.Ring != nil {
		m.points = g.Ring.PointsOf(g.Self)
	}
	m.loads = append(m.loads, make([]average, max(len(m.points)-len(m.loads), 0))...)
	arcOf := func(points []ring.Point, number int) uint64 {
		if number >= len(points) {
			return 0
		}
		return points[number].Arc
	}
	hasReceived := len(g.Pins) > m.pins
	for number := range m.loads {
		before, after := arcOf(old, number), arcOf(m.points, number)
		if before != after {
			m.loads[number].age, m.other.age = 0, 0
		}
		if after == 0 {
			m.loads[number].value = 0
		}
		hasReceived = hasReceived || after > before
	}
	if m.pins = len(g.Pins); hasReceived {
		m.hold = m.holdRounds
	}
	m.setArcs(m.points)
}

// isListed reports whether the member may decide. It gives up a set that the registries do not take.
func (m *Member) isListed(g Group) bool {
	m.isOff = g.IsOff
	if m.unlisted++; g.Disabled == m.Disabled {
		m.unlisted = 0
	}
	if g.IsOff || m.unlisted >= maxUnlistedRounds {
		m.Disabled, m.Move = "", ""
	}
	return m.unlisted == 0 && !g.IsOff
}

func (m *Member) decide(d decision, g Group) {
	var candidates []candidate
	for number, p := range m.points {
		remembered, isKnown := m.remembered[number]
		if !isKnown {
			remembered = d.fair(m.inherited)
		}
		c := candidate{number, ring.IsDisabled(m.Disabled, number), m.loads[number].value, p.Next, !isKnown}
		if c.isDisabled {
			c.load = remembered
		} else if m.loads[number].age < settledAge || slices.ContainsFunc(g.Pins, p.Owns) {
			continue
		}
		if number > 0 && p.Next != g.Self && g.Reports[p.Next] != (Report{}) {
			candidates = append(candidates, c)
		}
	}
	numbers, isRecall := d.choose(slices.Clone(candidates), m.random.IntN(len(m.points)))
	if isRecall {
		m.recalled = recalledRounds
	}
	for _, number := range numbers {
		m.Disabled, m.remembered[number] = ring.Toggle(m.Disabled, number), m.loads[number].value
	}
	if len(numbers) > 0 {
		m.hold, m.streak, m.waited = m.holdRounds, 0, 0
		m.describeMove(candidates, g)
	}
}

// describeMove names the peer of the heaviest point that has moved.
func (m *Member) describeMove(candidates []candidate, g Group) {
	heaviest, total := candidate{load: -1}, 0.0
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
	if m.hold >= 0 {
		return "hold"
	}
	return "active"
}
