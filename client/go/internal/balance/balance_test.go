// SPDX-License-Identifier: MIT

package balance

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"regfast/internal/ring"
)

func reportsOf(pairs [][2]float64) (reports []Report) {
	for _, pair := range pairs {
		reports = append(reports, Report{pair[0], pair[1]})
	}
	return reports
}

func TestVectors(t *testing.T) {
	var vectors struct {
		Means []struct {
			Reports [][2]float64
			Mean    float64
		}
		Decisions []struct {
			Name                      string
			Mean, Load, Noise, Weight float64
			Start                     int
			Recalled                  bool
			Peers                     [][2]float64
			Points                    [][4]float64
			Numbers                   []int
		}
	}
	data, _ := os.ReadFile("../../../../tests/vectors/rebalancing/decisions.json")
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors.Means) == 0 || len(vectors.Decisions) == 0 {
		t.Fatal("found no vectors:", err)
	}
	for _, v := range vectors.Means {
		if got := meanOf(reportsOf(v.Reports)); got != v.Mean {
			t.Errorf("%v: got the mean %v, want %v", v.Reports, got, v.Mean)
		}
	}
	for _, v := range vectors.Decisions {
		var candidates []candidate
		for _, p := range v.Points {
			candidates = append(candidates, candidate{int(p[0]), p[1] > 0, p[2], int(p[3]), p[1] == 2})
		}
		d := decision{Report{v.Load, v.Weight}, v.Mean, v.Noise, reportsOf(v.Peers), v.Recalled}
		if got, _ := d.choose(candidates, v.Start); !slices.Equal(got, v.Numbers) {
			t.Errorf("%s: got %v, want %v", v.Name, got, v.Numbers)
		}
	}
}

// A simulation has five members and 200 log-normal tenants. Reports are two rounds late, and a key that has
// moved costs three times as much for 30 rounds.
type simulation struct {
	members   []*Member
	listed    []ring.Member
	ring      *ring.Ring
	reports   [3][]Report
	positions []uint64
	requests  []int // of each tenant in a round
	cold      []int
	adjust    func(*Group)
}

func newSimulation(holdRounds int) *simulation {
	s, random := &simulation{cold: make([]int, 200), adjust: func(*Group) {}}, rand.New(rand.NewPCG(1, 0))
	for i := range 5 {
		s.members = append(s.members, NewMember(holdRounds, random))
		s.listed = append(s.listed, ring.Member{ID: fmt.Sprint(i), Weight: 1000})
	}
	for range s.cold {
		s.positions = append(s.positions, random.Uint64())
		s.requests = append(s.requests, int(30*math.Exp(1.2*random.NormFloat64())))
	}
	s.ring, _ = ring.New("v2", s.listed, nil)
	s.reports = [3][]Report{make([]Report, 5), make([]Report, 5), make([]Report, 5)}
	return s
}

// run returns the number of tenants that have moved.
func (s *simulation) run(rounds int) (moved int) {
	for range rounds {
		for key, position := range s.positions {
			cost, owner := uint64(1), s.members[s.ring.Owner(position)]
			if s.cold[key]--; s.cold[key] >= 0 {
				cost = 3
			}
			for range s.requests[key] {
				owner.Add(position, cost)
			}
		}
		listed, reports, isChanged := slices.Clone(s.listed), make([]Report, len(s.members)), false
		for i, m := range s.members {
			g := Group{Ring: s.ring, Self: i, Reports: s.reports[0], IDs: make([]string, len(listed)), IsCurrent: true, Disabled: listed[i].Disabled}
			s.adjust(&g)
			m.Round(1.0/6, g)
			isChanged = isChanged || m.Disabled != listed[i].Disabled
			listed[i].Disabled, reports[i] = m.Disabled, Report{float64(m.Report), 1000}
		}
		if s.reports = [3][]Report{s.reports[1], s.reports[2], reports}; !isChanged {
			continue
		}
		old := s.ring
		s.listed = listed
		s.ring, _ = ring.New("v2", listed, nil)
		for key, position := range s.positions {
			if old.Owner(position) != s.ring.Owner(position) {
				s.cold[key], moved = 30, moved+1
			}
		}
	}
	return moved
}

func (s *simulation) busiest() float64 {
	loads, total := make([]float64, len(s.members)), 0.0
	for key, position := range s.positions {
		loads[s.ring.Owner(position)] += float64(s.requests[key])
		total += float64(s.requests[key])
	}
	return slices.Max(loads) * float64(len(loads)) / total
}

func TestTheLoadEvensOutAndComesToRest(t *testing.T) {
	t.Parallel()
	s := newSimulation(30)
	before := s.busiest()
	s.run(250)
	if moved := s.run(100); before < 1.3 || s.busiest() > 1.15 || moved > 0 {
		t.Errorf("the busiest has gone from %.2f to %.2f times the mean, and %d tenants still move", before, s.busiest(), moved)
	}
	s.adjust = func(g *Group) { g.IsOff = true }
	if s.run(1); s.busiest() != before {
		t.Error("the mark has not undone the moves")
	}
}

func TestWithoutAHoldItKeepsMoving(t *testing.T) {
	t.Parallel()
	s := newSimulation(1)
	if s.run(250); s.run(100) == 0 {
		t.Error("it has come to rest, so the simulation does not show what the hold is for")
	}
}

func TestNothingMovesWhileThereIsAnObstacle(t *testing.T) {
	t.Parallel()
	for name, adjust := range map[string]func(*Group){
		"stale":    func(g *Group) { g.IsCurrent = false },
		"transfer": func(g *Group) { g.IsMoving = true },
		"unlisted": func(g *Group) { g.Disabled = "2" },
		"no peers": func(g *Group) {
			g.Reports = append(make([]Report, g.Self), g.Reports[g.Self], Report{}, Report{}, Report{}, Report{})
		},
	} {
		s := newSimulation(1)
		s.adjust = adjust
		during := s.run(2 * streakRounds)
		s.adjust = func(*Group) {}
		if after := s.run(2 * streakRounds); during > 0 || after == 0 {
			t.Errorf("%s: %d tenants have moved during it, and %d afterwards", name, during, after)
		}
	}
}

func TestAFlappingMemberDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	s, moved := newSimulation(30), 0
	for range 20 {
		without, _ := ring.New("v2", s.listed[:4], nil)
		s.adjust = func(g *Group) {
			if g.Ring, g.IsMoving = without, true; g.Self == 4 {
				g.Ring = nil
			}
		}
		s.run(1)
		s.adjust = func(*Group) {}
		moved += s.run(7)
	}
	if moved == 0 {
		t.Error("no tenant has moved")
	}
}

func TestTheMeterChargesThePointThatOwnsTheKey(t *testing.T) {
	r, _ := ring.New("v2", []ring.Member{{ID: "a", Weight: 2500, Disabled: "ee0f"}, {ID: "b", Weight: 1000}}, nil)
	points, meter := r.PointsOf(0), new(Meter)
	meter.setArcs(points)
	positions := []uint64{0, math.MaxUint64}
	for _, p := range points[:200] {
		positions = append(positions, p.Position, p.Position+1)
	}
	for _, position := range positions {
		meter.Add(position, 3)
		counter := &meter.others[position%256]
		number := slices.IndexFunc(points, func(p ring.Point) bool { return p.Owns(position) })
		if number >= 0 {
			counter = &meter.points[number]
		}
		if take(counter) != 3 || take(&meter.excess) != 6 || number >= 0 != (r.Owner(position) == 0) {
			t.Fatalf("the position %x was not charged to the point %d", position, number)
		}
	}
}

func TestTheLargestKeyIsFoundByItsCost(t *testing.T) {
	var largest LargestKey
	window := func(cost uint64) (isNew bool) {
		for range windowRounds {
			for position := range uint64(3000) {
				largest.Add("small", position, 1)
			}
			largest.Add("large", 3000, cost)
			isNew = largest.Round(float64(3000 + cost))
		}
		return isNew
	}
	if !window(2000) || largest.Key != "large" || largest.Percent < 36 || largest.Percent > 46 {
		t.Errorf("got %q with %d %%, want about 40 %%", largest.Key, largest.Percent)
	}
	if window(2100) {
		t.Error("a small change was published")
	}
	if window(1) || largest.Percent != 0 {
		t.Errorf("one of 3000 equal keys has %d %%", largest.Percent)
	}
}
