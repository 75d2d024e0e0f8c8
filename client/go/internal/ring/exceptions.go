// SPDX-License-Identifier: MIT

package ring

// This file has the disabled points and the pins of v2_exceptions.

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// MaxDisabled is the number of a member's points that a set of disabled points can describe.
const MaxDisabled = 4096

const (
	hexDigits  = "0123456789abcdef"
	filterBits = 14
)

// IsValidSet reports whether digits are a set of disabled points in its only valid form.
func IsValidSet(digits string) bool {
	if len(digits) > MaxDisabled/4 {
		return false
	}
	isHexadecimal := strings.Trim(digits, hexDigits) == ""
	isShortestForm := !strings.HasSuffix(digits, "0")
	return isHexadecimal && isShortestForm && !IsDisabled(digits, 0)
}

// IsDisabled reports whether a set has a point.
func IsDisabled(digits string, number int) bool {
	return number/4 < len(digits) && strings.IndexByte(hexDigits, digits[number/4])>>(number%4)&1 == 1
}

// Toggle returns the set with a point added or removed.
func Toggle(digits string, number int) string {
	b := []byte(digits + strings.Repeat("0", max(number/4+1-len(digits), 0)))
	b[number/4] = hexDigits[strings.IndexByte(hexDigits, b[number/4])^1<<(number%4)]
	return strings.TrimRight(string(b), "0")
}

// A gappedLayer is a layer with disabled points.
type gappedLayer struct {
	layer
	// digits has the set of disabled points, from the layer's first point on.
	digits string
}

func (l gappedLayer) covers(sector uint64) bool {
	rank := l.rank(sector)
	return rank < l.points && !IsDisabled(l.digits, int(rank))
}

type pin struct {
	position uint64
	member   int
}

// A pinSet has the pins of a ring. Its filter spares nearly all other keys the search.
type pinSet struct {
	filter [1 << filterBits / 64]uint64
	// pins is sorted by position.
	pins []pin
}

// pinsOf collects the pins of the members, or returns nil if there are none. The first member gets a position
// that several have.
func pinsOf(members []Member) *pinSet {
	var pins []pin
	for i, m := range members {
		for _, position := range m.Pins {
			pins = append(pins, pin{position, i})
		}
	}
	if pins == nil {
		return nil
	}
	slices.SortStableFunc(pins, func(a, b pin) int { return cmp.Compare(a.position, b.position) })
	s := &pinSet{pins: slices.CompactFunc(pins, func(a, b pin) bool { return a.position == b.position })}
	for _, p := range s.pins {
		s.filter[p.position%(1<<filterBits)/64] |= 1 << (p.position % 64)
	}
	return s
}

// mayHave returns false if a position is certainly not pinned. s may be nil. The method is small enough to be
// inlined.
func (s *pinSet) mayHave(hash uint64) bool {
	return s != nil && s.filter[hash%(1<<filterBits)/64]&(1<<(hash%64)) != 0
}

// find returns the member that a position is pinned to, or else the argument other.
func (s *pinSet) find(hash uint64, other int) int {
	if !s.mayHave(hash) {
		return other
	}
	i, ok := slices.BinarySearchFunc(s.pins, hash, func(p pin, hash uint64) int { return cmp.Compare(p.position, hash) })
	if !ok {
		return other
	}
	return s.pins[i].member
}

// Arcs divides the circle at the points of two rings of one placement, in ascending order. Each pinned
// position is an arc of its own.
func Arcs(from, to *Ring) iter.Seq[Arc] {
	pinned := pinnedPositions(from, to)
	if len(pinned) == 0 {
		return plainArcs(from, to)
	}
	return func(yield func(Arc) bool) {
		rest := pinned
		for a := range plainArcs(from, to) {
			isDone := false
			for ; len(rest) > 0 && rest[0] <= a.Last; rest = rest[1:] {
				p := rest[0]
				if p > a.First && !yield(Arc{a.First, p - 1, a.From, a.To}) {
					return
				}
				if !yield(Arc{p, p, from.pins.find(p, a.From), to.pins.find(p, a.To)}) {
					return
				}
				a.First = p + 1
				isDone = p == a.Last
			}
			if !isDone && !yield(a) {
				return
			}
		}
	}
}

// pinnedPositions returns the positions that are pinned in any of the rings, in ascending order.
func pinnedPositions(rings ...*Ring) []uint64 {
	var positions []uint64
	for _, r := range rings {
		if r.pins == nil {
			continue
		}
		for _, p := range r.pins.pins {
			positions = append(positions, p.position)
		}
	}
	slices.Sort(positions)
	return slices.Compact(positions)
}

// A Point is one of a member's points in v2, whether or not it is disabled. Pins play no part in it.
type Point struct {
	Position uint64
	// Arc is the number of positions that the point owns, which end at Position. It is 0 for a disabled point.
	Arc uint64
	// Next is the index of the member that has the next point on the ring.
	Next int
}

// Owns reports whether a position is in the point's arc.
func (p Point) Owns(position uint64) bool { return p.Position-position < p.Arc }

// sortedPoints returns all enabled points of the ring in ascending order.
func (r *Ring) sortedPoints() []uint64 {
	var all []uint64
	var buffer sorter
	for sector := range uint64(sectors) {
		start := sector << sectorShift
		buffer.input = r.appendPoints(buffer.input[:0], start, nextSector(start)-1)
		buffer.sort()
		all = append(all, buffer.output...)
	}
	return all
}

// PointsOf returns those points of a member that a set of disabled points can describe, by number.
func (r *Ring) PointsOf(member int) []Point {
	all := r.sortedPoints()
	m := r.members[member]
	points := make([]Point, min(countPoints(m.Weight), MaxDisabled))
	for first := 0; first < len(points); first += sectors {
		l := layer{member: uint32(member)}
		l.a, l.b = splitMix(xxh3.HashString(m.ID), uint64(first/sectors))
		for sector := range uint64(sectors) {
			number := first + int(l.rank(sector))
			point := sector<<sectorShift | l.point(splitMix(0, sector))
			if number >= len(points) {
				continue
			}
			i, _ := slices.BinarySearch(all, point)
			p := Point{Position: point | memberMask}
			if !IsDisabled(m.Disabled, number) {
				p.Arc = p.Position - (all[(i+len(all)-1)%len(all)] | memberMask)
				i++
				if len(all) == 1 {
					p.Arc = math.MaxUint64
				}
			}
			p.Next = int(all[i%len(all)] & memberMask)
			points[number] = p
		}
	}
	return points
}
