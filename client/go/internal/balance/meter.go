// SPDX-License-Identifier: MIT

package balance

import (
	"cmp"
	"slices"
	"sync/atomic"

	"regfast/internal/ring"
)

const indexBits = 10

// A Meter adds up the costs of requests by the points that own their keys. The zero value has no arcs. Add
// may be called at any time, and takes no lock.
type Meter struct {
	arcs   atomic.Pointer[arcIndex]
	points [ring.MaxDisabled]atomic.Uint64
	// others counts the keys outside the arcs. It has many counters, so that threads rarely share one.
	others [256]atomic.Uint64
	// excess is the amount by which the squares of the costs exceed the costs.
	excess atomic.Uint64
}

// An arc is a range of positions, including both ends, with the number of the point that owns it.
type arc struct {
	first, last uint64
	number      int
}

// An arcIndex finds the arc of a position. It never changes once it is in use.
type arcIndex struct {
	// arcs is in ascending order.
	arcs []arc
	// starts maps the upper bits of a position to the first arc that may contain it.
	starts [1 << indexBits]uint16
}

// Add counts a request for the key at a position.
func (m *Meter) Add(position, cost uint64) {
	if cost > 1 {
		m.excess.Add(cost*cost - cost)
	}
	if index := m.arcs.Load(); index != nil {
		for _, a := range index.arcs[index.starts[position>>(64-indexBits)]:] {
			if position < a.first {
				break
			}
			if position <= a.last {
				m.points[a.number].Add(cost)
				return
			}
		}
	}
	m.others[position%uint64(len(m.others))].Add(cost)
}

func (m *Meter) setArcs(points []ring.Point) {
	index := new(arcIndex)
	for number, p := range points {
		if p.Arc == 0 {
			continue
		}
		first := p.Position - p.Arc + 1
		if first <= p.Position {
			index.arcs = append(index.arcs, arc{first, p.Position, number})
		} else {
			// The arc wraps around the end of the circle.
			index.arcs = append(index.arcs, arc{0, p.Position, number}, arc{first, 1<<64 - 1, number})
		}
	}
	slices.SortFunc(index.arcs, func(a, b arc) int { return cmp.Compare(a.first, b.first) })
	i := 0
	for n := range index.starts {
		for i < len(index.arcs) && index.arcs[i].last < uint64(n)<<(64-indexBits) {
			i++
		}
		index.starts[n] = uint16(i)
	}
	m.arcs.Store(index)
}

// take returns the value of a counter, and resets it.
func take(counter *atomic.Uint64) float64 {
	// A load is much cheaper than a swap.
	if counter.Load() == 0 {
		return 0
	}
	return float64(counter.Swap(0))
}
