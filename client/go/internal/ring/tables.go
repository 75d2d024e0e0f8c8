// SPDX-License-Identifier: MIT

package ring

import (
	"math"
	"slices"
	"sync/atomic"
)

const (
	// A table costs about as much as this many scans of its sector, so it is built after them.
	scansPerTable = 8
	// One ring gets only half of the budget, so that a very large ring leaves room for others.
	maxRingBytes  = maxTotalBytes / 2
	maxTotalBytes = 256 << 20
)

// totalBytes is the size of all tables in this process.
var totalBytes atomic.Int64

// sectorTables has the tables of one busy ring.
type sectorTables struct {
	tables [sectors]table
	// bytes is the part of totalBytes that these tables use. It is negative after release.
	bytes atomic.Int64
}

// hasRoom reports whether another table may be built. Each builder can exceed the budget by one table.
func (s *sectorTables) hasRoom() bool {
	return s.bytes.Load() < maxRingBytes && totalBytes.Load() < maxTotalBytes
}

// charge counts a new table against the budget, unless the tables were released during its build.
func (s *sectorTables) charge(bytes int64) {
	sum := s.bytes.Add(bytes)
	if sum > 0 {
		totalBytes.Add(bytes)
	}
}

// release returns the size of the tables to the budget. It must be called only once.
func (s *sectorTables) release() {
	bytes := s.bytes.Swap(math.MinInt64)
	totalBytes.Add(-bytes)
}

// A table caches the points of one sector. Each point is in or after the slot that its position
// suggests, and a free slot repeats the next point. So a lookup usually reads one cache line.
type table struct {
	scans atomic.Uint32
	// buckets is the argument for bucketOf. It is 0 until slots is complete.
	buckets atomic.Uint32
	slots   []uint64
}

// bucketOf scales a position within its sector to the range from 0 to buckets-1.
func bucketOf(position uint64, buckets int) int {
	return int(uint64(uint32(position>>offsetShift)) * uint64(buckets) >> 32)
}

// cached counts a lookup. It returns the points from a hash to the end of its sector, or nil if the
// sector has no table.
func (r *Ring) cached(hash uint64) []uint64 {
	s := r.cache.tables.Load()
	if s == nil {
		r.cache.countScan()
		return nil
	}
	r.cache.countLookup()
	sector := hash >> sectorShift
	t := &s.tables[sector]
	if buckets := t.buckets.Load(); buckets != 0 {
		return skipTo(t.slots[bucketOf(hash, int(buckets)):], hash)
	}
	if !s.hasRoom() {
		return nil
	}
	// Exactly one lookup builds the table. The others keep scanning meanwhile.
	scans := t.scans.Add(1)
	if scans == scansPerTable {
		t.build(r.sector(sector, new(sorter)))
		s.charge(8 * int64(cap(t.slots)))
	}
	return nil
}

// DropCache releases the tables of a ring that is no longer expected to be busy.
func (r *Ring) DropCache() { r.cache.drop() }

func (t *table) build(points []uint64) {
	buckets := len(points) * 3 / 2
	// The last points may overflow the buckets.
	t.slots = make([]uint64, 0, buckets+8)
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
	// The output has room for the extra point of Ring.sector.
	output := slices.Grow(s.output[:0], n+1)[:n]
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
	s.output = output
	s.starts = starts
}
