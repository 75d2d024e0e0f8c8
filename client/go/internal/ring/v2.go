// SPDX-License-Identifier: MIT

package ring

import (
	"math"

	"github.com/zeebo/xxh3"
)

// A layer has at most one point of a member in each sector.
type layer struct {
	// a and b are the pseudorandom words from which the layer's points are computed.
	a, b   uint32
	member uint32
	points uint32
}

// splitMix returns the low and the high half of output n of SplitMix64.
func splitMix(seed, n uint64) (low, high uint32) {
	x := seed + (n+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	x ^= x >> 31
	return uint32(x), uint32(x >> 32)
}

// countPoints returns the number of points for a weight. The weight 1000 has one in each sector.
func countPoints(weight int) int { return (weight*sectors + 500) / 1000 }

// addLayers divides the points of each member into layers.
func (r *Ring) addLayers() {
	r.full = make([]layer, 0, len(r.members))
	for i, m := range r.members {
		seed := xxh3.HashString(m.ID)
		points := countPoints(m.Weight)
		for n := uint64(0); points > 0; n++ {
			a, b := splitMix(seed, n)
			l := layer{a, b, uint32(i), uint32(min(points, sectors))}
			firstDigit := int(n) * sectors / 4
			switch {
			case firstDigit < len(m.Disabled):
				r.gapped = append(r.gapped, gappedLayer{l, m.Disabled[firstDigit:]})
			case points >= sectors:
				r.full = append(r.full, l)
			default:
				r.partial = append(r.partial, l)
			}
			points -= sectors
		}
	}
}

// covers reports whether the layer has a point in the sector.
func (l layer) covers(sector uint64) bool { return l.rank(sector) < l.points }

// rank returns the number, within the layer, of its point in a sector.
func (l layer) rank(sector uint64) uint32 {
	x := (uint32(sector) ^ l.a) * (l.a>>10 | 1) % sectors
	x = (x ^ x>>5 ^ l.b) * (l.b>>10 | 1) % sectors
	return ((x ^ x>>5) + l.a>>20) % sectors
}

// point returns the layer's point, relative to the start of the sector with the words p and q.
func (l layer) point(p, q uint32) uint64 {
	return uint64((l.a+p)*(l.b+q))<<offsetShift | uint64(l.member)
}

// scan finds the owner of a hash by computing the points of its sector.
func (r *Ring) scan(hash uint64) int {
	for ; ; hash = nextSector(hash) {
		sector := hash >> sectorShift
		from := hash % (1 << sectorShift)
		p, q := splitMix(0, sector)
		nearest := nearestPoint(r.full, p, q, from)
		for _, l := range r.partial {
			if distance := l.point(p, q) - from; distance < nearest && l.covers(sector) {
				nearest = distance
			}
		}
		for i := range r.gapped {
			if l := &r.gapped[i]; l.point(p, q)-from < nearest && l.covers(sector) {
				nearest = l.point(p, q) - from
			}
		}
		if nearest < 1<<sectorShift {
			return int(nearest & memberMask)
		}
	}
}

// nearestPoint returns the least distance from an offset to a point of the full layers. The distance to
// an earlier point wraps around, and so exceeds a sector. If this loop is inlined, it runs out of registers.
//
//go:noinline
func nearestPoint(full []layer, p, q uint32, from uint64) uint64 {
	nearest := uint64(math.MaxUint64)
	for _, l := range full {
		nearest = min(nearest, l.point(p, q)-from)
	}
	return nearest
}

// scanPoints is appendPoints for v2.
func (r *Ring) scanPoints(points []uint64, first, last uint64) []uint64 {
	sector := first >> sectorShift
	from := first % (1 << sectorShift)
	width := last - first
	p, q := splitMix(0, sector)
	for _, l := range r.full {
		if distance := l.point(p, q) - from; distance <= width {
			points = append(points, first+distance)
		}
	}
	for _, l := range r.partial {
		if distance := l.point(p, q) - from; distance <= width && l.covers(sector) {
			points = append(points, first+distance)
		}
	}
	for _, l := range r.gapped {
		if distance := l.point(p, q) - from; distance <= width && l.covers(sector) {
			points = append(points, first+distance)
		}
	}
	return points
}
