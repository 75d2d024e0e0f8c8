// SPDX-License-Identifier: MIT

// Package ring computes the placements v2, with its exceptions, and crc32 of docs/reference/placements.md.
//
// Both use a circle of 2^64 positions in 1024 sectors. Only the upper 42 bits of a position count,
// so a point is one integer: its position, with the index of its member in the lower bits. Points
// therefore sort by position, and then by id.
package ring

import (
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/zeebo/xxh3"
)

const (
	sectors     = 1024
	sectorShift = 54
	offsetShift = 22
	memberMask  = 1<<offsetShift - 1

	// windowPoints is the expected number of points in the first window of a walk.
	windowPoints = 6
)

// These are the limits of one ring. A registry's own limits are lower.
const (
	MaxMembers = 1 << 20
	MaxWeight  = 1 << 27
)

// A Member has a weight of 1 to 65535.
type Member struct {
	ID     string
	Weight int

	// Disabled is a valid set of disabled points. Only v2 uses it.
	Disabled string
	// Pins has the positions that are pinned to the member. Only v2 uses them.
	Pins []uint64
}

// A Ring maps hashes to the indexes of its members. It is safe for concurrent use.
type Ring struct {
	members []Member
	weight  int
	// Only v2 has layers. A full layer has a point in every sector, and a partial one in some.
	full, partial []layer
	gapped        []gappedLayer
	// pins is nil if no member has any.
	pins *pinSet
	// points has the sorted points of crc32. It is nil in v2.
	points []uint64
	cache  *tableCache
}

// Supports reports whether New knows the placement.
func Supports(placement string) bool { return placement == "v2" || placement == "crc32" }

// New returns the ring of one or more members, which are sorted by id. It keeps the slice. A
// previous ring of the group saves work, and may be nil.
func New(placement string, members []Member, previous *Ring) (*Ring, error) {
	r := &Ring{members: members}
	for _, m := range members {
		r.weight += m.Weight
		if r.weight > MaxWeight || len(members) > MaxMembers {
			return nil, errors.New("the ring is larger than a registry allows")
		}
	}
	r.cache = newTableCache(r.weight)
	if placement == "crc32" {
		r.points = crcPoints(members, previous)
	} else {
		r.addLayers()
		r.pins = pinsOf(members)
	}
	return r, nil
}

// Size returns the approximate number of bytes that the ring uses without its cache.
func (r *Ring) Size() int {
	return 64*len(r.members) + 16*(len(r.full)+len(r.partial)) + 32*len(r.gapped) + 8*len(r.points)
}

// Hash returns the position of a key.
func (r *Ring) Hash(key string) uint64 {
	if r.points != nil {
		return crcHash(key)
	}
	return xxh3.HashString(key)
}

// Position returns all 64 bits of a key's position in crc32, or else in v2.
func Position(isCRC bool, key string) uint64 {
	if isCRC {
		return crcHash(key)
	}
	return xxh3.HashString(key)
}

// Owner returns the member that a result of Hash is pinned to, or that has the first point at or after it.
func (r *Ring) Owner(hash uint64) int {
	if r.pins.mayHave(hash) {
		return r.pins.find(hash, r.search(hash&^memberMask))
	}
	hash &^= memberMask
	if points := r.cached(hash); points != nil {
		return int(points[0] & memberMask)
	}
	return r.search(hash)
}

// search is Owner without the cache and the pins. The lower bits of the hash are 0.
func (r *Ring) search(hash uint64) int {
	if r.points == nil {
		return r.scan(hash)
	}
	i, _ := slices.BinarySearch(r.points, hash)
	return int(r.points[i%len(r.points)] & memberMask)
}

// Owners returns the first n distinct members from a hash on, or all if there are fewer.
func (r *Ring) Owners(hash uint64, n int) []int {
	owners := make([]int, 0, min(n, len(r.members)))
	for member := range r.Walk(hash) {
		owners = append(owners, member)
		if len(owners) == n {
			break
		}
	}
	return owners
}

// Walk yields each member once, in the order of their first points from a hash on. A pinned one is first.
func (r *Ring) Walk(hash uint64) iter.Seq[int] {
	return func(yield func(int) bool) { r.walk(hash, yield) }
}

// walk reads a sector's table if there is one. Otherwise it scans for the points in a window after the
// hash, and sorts only those. Each window is twice as wide as the last, so a long walk needs few scans.
func (r *Ring) walk(hash uint64, yield func(int) bool) {
	left := len(r.members)
	seen := make([]uint64, len(r.members)/64+1)
	isSeen := func(point uint64) bool { return seen[point&memberMask/64]&(1<<(point%64)) != 0 }
	window := make([]uint64, 0, 4*windowPoints)
	width := (1 << sectorShift) / uint64(r.weight/sectors+1) * windowPoints
	var points []uint64
	if member := r.pins.find(hash, -1); member >= 0 {
		points = []uint64{uint64(member)}
	}
	for first := hash &^ memberMask; ; {
		for _, point := range points {
			if isSeen(point) {
				continue
			}
			member := point & memberMask
			seen[member/64] |= 1 << (member % 64)
			left--
			if !yield(int(member)) || left == 0 {
				return
			}
		}
		last := nextSector(first) - 1
		points = r.cached(first)
		if points == nil {
			last = (first + min(width, last-first)) | memberMask
			width = min(2*width, 1<<sectorShift)
			window = r.appendPoints(window[:0], first, last)
			points = slices.DeleteFunc(window, isSeen)
			slices.Sort(points)
		}
		first = last + 1
	}
}

// appendPoints appends the points from first to last, which are positions in one sector. Only the
// points of crc32 are in order.
func (r *Ring) appendPoints(points []uint64, first, last uint64) []uint64 {
	if r.points == nil {
		return r.scanPoints(points, first, last)
	}
	low, _ := slices.BinarySearch(r.points, first)
	high, _ := slices.BinarySearch(r.points, last)
	return append(points, r.points[low:high]...)
}

// nextSector returns the first position of the following sector. It wraps around.
func nextSector(position uint64) uint64 { return (position>>sectorShift + 1) << sectorShift }

// sector returns the points of a sector in order. An extra point at the sector's last position
// stands for the first point beyond it. The result is valid until the buffer is used again.
func (r *Ring) sector(sector uint64, buffer *sorter) []uint64 {
	start := sector << sectorShift
	next := nextSector(start)
	if r.points == nil {
		buffer.input = slices.Grow(buffer.input[:0], len(r.full)+len(r.partial)+len(r.gapped))
		buffer.input = r.appendPoints(buffer.input, start, next-1)
		buffer.sort()
	} else {
		buffer.output = r.appendPoints(buffer.output[:0], start, next-1)
	}
	return append(buffer.output, (next-1)&^memberMask|uint64(r.search(next)))
}

// An Arc is a range of positions, including both ends, with its owners in two rings.
type Arc struct {
	First, Last uint64
	From, To    int
}

// Share returns the arc's fraction of the circle.
func (a Arc) Share() float64 { return (float64(a.Last-a.First) + 1) / (1 << 64) }

// plainArcs is Arcs without the pins.
func plainArcs(from, to *Ring) iter.Seq[Arc] {
	return func(yield func(Arc) bool) {
		var buffers [2]sorter
		for sector := range uint64(sectors) {
			a := from.sector(sector, &buffers[0])
			b := to.sector(sector, &buffers[1])
			for first := sector << sectorShift; first>>sectorShift == sector; {
				a = skipTo(a, first)
				b = skipTo(b, first)
				last := min(a[0], b[0]) | memberMask
				if !yield(Arc{first, last, int(a[0] & memberMask), int(b[0] & memberMask)}) {
					return
				}
				first = last + 1
			}
		}
	}
}

// Table lists the longest arcs that have one owner: the last Position of each, and its member.
func (r *Ring) Table() (lasts []uint64, owners []int32) {
	// There is about one arc for each point.
	lasts = make([]uint64, 0, r.weight+1)
	owners = make([]int32, 0, r.weight+1)
	for a := range Arcs(r, r) {
		if r.points != nil && a.Last != math.MaxUint64 {
			// A point of crc32 has no bits in this part of a position.
			a.Last &^= memberMask
		}
		if n := len(owners) - 1; n >= 0 && owners[n] == int32(a.To) {
			lasts[n] = a.Last
		} else {
			lasts = append(lasts, a.Last)
			owners = append(owners, int32(a.To))
		}
	}
	return lasts, owners
}

// skipTo drops the points before a position of their sector.
func skipTo(points []uint64, position uint64) []uint64 {
	i := 0
	for points[i] < position {
		i++
	}
	return points[i:]
}
