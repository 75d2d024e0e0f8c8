// SPDX-License-Identifier: MIT

package ring

import (
	"slices"
	"sync/atomic"
)

const (
	// A table costs about as much as this many scans of its sector, so it is built after them.
	scansPerTable = 8
	// At 12 bytes for each point, this limits the tables of one ring to about 128 MiB.
	maxCachedPoints = 11 << 20
)

// A table caches the points of one sector. Each point is in or after the slot that its position
// suggests, and a free slot repeats the next point. So a lookup usually reads one cache line.
type table struct {
	scans   atomic.Uint32
	buckets atomic.Uint32 // for bucketOf; 0 until slots is complete
	slots   []uint64
}

// bucketOf scales a position within its sector to the range from 0 to buckets-1.
func bucketOf(position uint64, buckets int) int {
	return int(uint64(uint32(position>>offsetShift)) * uint64(buckets) >> 32)
}

// cached returns the points from a hash to the end of its sector, or nil if that has no table.
func (r *Ring) cached(hash uint64) []uint64 {
	cache := r.cache.Load()
	if cache == nil {
		if r.scans.Add(1) == sectors {
			r.cache.Store(new([sectors]table))
		}
		return nil
	}
	sector := hash >> sectorShift
	t := &cache[sector]
	if buckets := t.buckets.Load(); buckets != 0 {
		return skipTo(t.slots[bucketOf(hash, int(buckets)):], hash)
	}
	// Exactly one lookup builds the table. The others keep scanning meanwhile.
	if r.weight/sectors*int(sector) < maxCachedPoints && t.scans.Add(1) == scansPerTable {
		t.build(r.sector(sector, new(sorter)))
	}
	return nil
}

// DropCache releases the tables of a ring that is no longer expected to be busy.
func (r *Ring) DropCache() {
	r.cache.Store(nil)
	r.scans.Store(0)
}

func (t *table) build(points []uint64) {
	buckets := len(points) * 3 / 2
	t.slots = make([]uint64, 0, buckets+8) // the last points may overflow
	for _, point := range points {
		t.slots = append(t.slots, point)
		for len(t.slots) <= bucketOf(point, buckets) {
			t.slots = append(t.slots, point)
		}
	}
	t.buckets.Store(uint32(buckets))
}

// A sorter sorts the points of one sector. They are evenly spread, so after a counting sort by
// bucket an insertion sort has little left to do.
type sorter struct {
	input, output []uint64
	starts        []uint32
}

func (s *sorter) sort() {
	n := len(s.input)
	output := slices.Grow(s.output[:0], n+1)[:n] // with room for the extra point of Ring.sector
	starts := append(s.starts[:0], make([]uint32, n+1)...)
	for _, point := range s.input {
		starts[bucketOf(point, n)+1]++
	}
	for i := range n {
		starts[i+1] += starts[i]
	}
	for _, point := range s.input {
		next := &starts[bucketOf(point, n)]
		output[*next] = point
		*next++
	}
	for i, point := range output {
		for ; i > 0 && output[i-1] > point; i-- {
			output[i] = output[i-1]
		}
		output[i] = point
	}
	s.output, s.starts = output, starts
}
