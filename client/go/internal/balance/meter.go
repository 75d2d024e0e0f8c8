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
	others [256]atomic.Uint64 // for all other keys; there are many, so that threads rarely share one
	excess atomic.Uint64      // by which the squares of the costs exceed the costs
}

type arc struct {
	first, last uint64
	number      int
}

type arcIndex struct {
	arcs   []arc                  // ascending
	starts [1 << indexBits]uint16 // by a position's upper bits, the first arc that may have it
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
		if first := p.Position - p.Arc + 1; p.Arc > 0 && first <= p.Position {
			index.arcs = append(index.arcs, arc{first, p.Position, number})
		} else if p.Arc > 0 { // it wraps around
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

func take(counter *atomic.Uint64) float64 {
	if counter.Load() == 0 { // much cheaper than a swap
		return 0
	}
	return float64(counter.Swap(0))
}
