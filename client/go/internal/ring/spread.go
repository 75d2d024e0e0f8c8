// SPDX-License-Identifier: MIT

package ring

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// "Hot keys" in docs/reference/placements.md explains these numbers.
const (
	maxCopies       = 1024
	copiesPerMember = 16
	lookupsPerCopy  = 6
	setsPerMember   = 8
	maxSets         = 32768
	// The loads are halved after halfLifeLookups lookups for each member.
	halfLifeLookups = 200
	halfLife        = time.Minute
)

type counter struct {
	hash          uint64
	load, lookups float32
}

// A hotKey has the members among which the requests for one key are spread.
type hotKey struct {
	// owners has the first members of the key's replica set.
	owners []int
	// lastChoice is an index in owners.
	lastChoice int
}

// A Spreader finds hot keys by the weighted method of Misra and Gries, in sets of four counters, and
// divides each among its first owners. The zero value is ready, and safe for concurrent use.
type Spreader struct {
	mu        sync.Mutex
	ring      *Ring
	sets      [][4]counter
	totalLoad float64
	// loads has the costs sent to each member, divided by its weight.
	loads []float32
	hot   map[uint64]*hotKey
	// lookupsLeft counts the lookups until the loads are halved.
	lookupsLeft int
	// decayAt is the time at which all counts are halved.
	decayAt time.Time
}

// Choose counts a lookup, and returns the member for it. owner is r.Owner(hash). now may be off by a
// constant, and by some seconds.
func (s *Spreader) Choose(r *Ring, hash uint64, owner, cost int, now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ring != r {
		s.use(r, now)
	}
	if s.lookupsLeft == 0 || now.After(s.decayAt) {
		s.decay(now)
	}
	chosen := owner
	copies := s.count(hash, float32(cost))
	if copies > 1 {
		chosen = s.chooseCopy(hash, copies)
	}
	s.loads[chosen] += float32(cost) / float32(r.members[chosen].Weight)
	return chosen
}

// chooseCopy returns the less loaded of two owners of a hot key: the previous choice, and a random one.
func (s *Spreader) chooseCopy(hash uint64, copies int) int {
	key := s.hot[hash]
	if key == nil || len(key.owners) < copies {
		key = &hotKey{owners: s.ring.Owners(hash, min(2*copies, maxCopies))}
		s.hot[hash] = key
	}
	other := rand.N(copies)
	if key.lastChoice >= copies || s.loads[key.owners[other]] < s.loads[key.owners[key.lastChoice]] {
		key.lastChoice = other
	}
	return key.owners[key.lastChoice]
}

// use carries the counts over to another ring. A new member starts with the mean load, or it would get
// all requests of the hot keys at first.
func (s *Spreader) use(r *Ring, now time.Time) {
	if sets := min(setsPerMember*len(r.members), maxSets); sets > 2*len(s.sets) || len(s.sets) > 4*sets {
		s.sets = make([][4]counter, sets)
		s.totalLoad = 0
		s.loads = nil
		s.lookupsLeft = 2 * halfLifeLookups * len(r.members)
		s.decayAt = now.Add(halfLife)
	}
	var mean float32
	for _, load := range s.loads {
		mean += load / float32(len(s.loads))
	}
	loads := make([]float32, len(r.members))
	old := 0
	for i, m := range r.members {
		for old < len(s.loads) && s.ring.members[old].ID < m.ID {
			old++
		}
		loads[i] = mean
		if old < len(s.loads) && s.ring.members[old].ID == m.ID {
			loads[i] = s.loads[old]
		}
	}
	s.ring = r
	s.loads = loads
	s.hot = map[uint64]*hotKey{}
}

// decay halves the loads. The numbers of lookups decay only with time. Otherwise a rare but costly key
// would never have enough of them.
func (s *Spreader) decay(now time.Time) {
	factor := float32(0.5)
	lookupsFactor := float32(1)
	if now.After(s.decayAt) {
		factor = float32(math.Ldexp(0.5, -int(now.Sub(s.decayAt)/halfLife)))
		lookupsFactor = factor
		s.decayAt = now.Add(halfLife)
	}
	for i := range s.sets {
		for way := range s.sets[i] {
			s.sets[i][way].load *= factor
			s.sets[i][way].lookups *= lookupsFactor
		}
	}
	for i := range s.loads {
		s.loads[i] *= factor
	}
	s.totalLoad *= float64(factor)
	s.lookupsLeft = halfLifeLookups * len(s.loads)
	// Keys that have cooled down would otherwise stay forever.
	clear(s.hot)
}

// count adds a lookup, and returns the key's number of copies.
func (s *Spreader) count(hash uint64, cost float32) int {
	s.totalLoad += float64(cost)
	s.lookupsLeft--
	set := &s.sets[(hash^hash>>32)*0x9e3779b97f4a7c15>>32*uint64(len(s.sets))>>32]
	// least has the bits of a load above the index of its counter, so that finding the minimum needs no branch.
	least := uint64(math.MaxUint64)
	for way := range set {
		c := &set[way]
		if c.hash == hash {
			c.load += cost
			c.lookups++
			byLoad := int(float64(c.load)*float64(copiesPerMember*len(s.loads))/s.totalLoad) + 1
			return min(byLoad, int(c.lookups)/lookupsPerCopy, len(s.loads), maxCopies)
		}
		least = min(least, uint64(math.Float32bits(c.load))<<32|uint64(way))
	}
	// A key without a counter reduces all four, and gets one if a part of its cost remains.
	taken := min(set[least%4].load, cost)
	for way := range set {
		set[way].load -= taken
	}
	if taken < cost {
		set[least%4] = counter{hash, cost - taken, 1}
	}
	return 1
}
