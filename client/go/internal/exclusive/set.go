// SPDX-License-Identifier: MIT

package exclusive

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

// A Range is an interval of key positions, with both ends included.
type Range struct{ First, Last uint64 }

// A Set has ascending ranges that neither overlap nor touch. Only Add modifies its argument.
type Set []Range

// All has every position.
var All = Set{{0, math.MaxUint64}}

// SetOf returns the positions that are the keys of a map.
func SetOf[V any](positions map[uint64]V) (s Set) {
	for _, position := range slices.Sorted(maps.Keys(positions)) {
		s = s.Add(Range{position, position})
	}
	return s
}

// Add appends a range that starts no earlier than the last one.
func (s Set) Add(r Range) Set {
	if n := len(s) - 1; n >= 0 && (r.First <= s[n].Last || r.First-1 == s[n].Last) {
		s[n].Last = max(s[n].Last, r.Last)
		return s
	}
	return append(s, r)
}

// from returns the ranges that end at or after a position, without copying them.
func (s Set) from(position uint64) Set {
	i, _ := slices.BinarySearchFunc(s, position, func(r Range, position uint64) int { return cmp.Compare(r.Last, position) })
	return s[i:]
}

// Contains reports whether the set has a position.
func (s Set) Contains(position uint64) bool {
	rest := s.from(position)
	return len(rest) > 0 && rest[0].First <= position
}

// Share returns the set's fraction of all positions. It sums integers, so that all libraries round alike.
func (s Set) Share() float64 {
	if s.covers(All) {
		return 1
	}
	var count uint64
	for _, r := range s {
		count += r.Last - r.First + 1
	}
	return float64(count) / (1 << 64)
}

// prefix returns the lowest positions of the set, and at least one. The share is a fraction of all positions below 1.
func (s Set) prefix(share float64) (result Set) {
	left := max(uint64(share*(1<<64)), 1)
	for _, r := range s {
		if r.Last-r.First >= left-1 {
			return append(result, Range{r.First, r.First + left - 1})
		}
		result = append(result, r)
		left -= r.Last - r.First + 1
	}
	return result
}

func (s Set) union(other Set) (result Set) {
	if len(s) == 0 {
		return other
	}
	if s.covers(other) {
		return s
	}
	result = make(Set, 0, len(s)+len(other))
	for len(s)+len(other) > 0 {
		isOwnNext := len(s) > 0 && (len(other) == 0 || s[0].First <= other[0].First)
		if !isOwnNext {
			s, other = other, s
		}
		result = result.Add(s[0])
		s = s[1:]
	}
	return result
}

// unionOf returns the union of a set for each item. It merges halves, so that each range is copied only a few times.
func unionOf[T any](items []T, keysOf func(T) Set) Set {
	switch len(items) {
	case 0:
		return nil
	case 1:
		return keysOf(items[0])
	}
	half := len(items) / 2
	return unionOf(items[:half], keysOf).union(unionOf(items[half:], keysOf))
}

func unionOfSets(sets []Set) Set { return unionOf(sets, func(s Set) Set { return s }) }

func (s Set) intersect(other Set) (result Set) {
	if len(s) == 0 {
		return nil
	}
	// Each step intersects every failed batch with all pending keys, so this must not visit or copy all of those.
	other = other.from(s[0].First)
	if other.covers(s) {
		return s
	}
	for len(s) > 0 && len(other) > 0 {
		if s[0].Last > other[0].Last {
			s, other = other, s
		}
		if first := max(s[0].First, other[0].First); first <= s[0].Last {
			result = append(result, Range{first, s[0].Last})
		}
		s = s[1:]
	}
	return result
}

func (s Set) minus(other Set) (result Set) {
	if !s.overlaps(other) {
		return s
	}
	// With few ranges to remove, most ranges are likely to remain.
	if len(other) < len(s)/2 {
		result = make(Set, 0, len(s)+len(other))
	}
	for _, r := range s {
		for len(other) > 0 && other[0].Last < r.Last {
			if gap := other[0]; gap.Last >= r.First {
				if gap.First > r.First {
					result = append(result, Range{r.First, gap.First - 1})
				}
				r.First = gap.Last + 1
			}
			other = other[1:]
		}
		if len(other) == 0 {
			result = append(result, r)
		} else if other[0].First > r.First {
			result = append(result, Range{r.First, min(r.Last, other[0].First-1)})
		}
	}
	return result
}

func (s Set) overlaps(other Set) bool {
	for len(s) > 0 && len(other) > 0 {
		switch {
		case s[0].Last < other[0].First:
			s = s[1:]
		case other[0].Last < s[0].First:
			other = other[1:]
		default:
			return true
		}
	}
	return false
}

func (s Set) covers(other Set) bool {
	for _, r := range other {
		for len(s) > 0 && s[0].Last < r.Last {
			s = s[1:]
		}
		if len(s) == 0 || s[0].First > r.First {
			return false
		}
	}
	return true
}

// A memo has a result that most steps need, and the sets from which it was last computed.
type memo[T any] struct {
	inputs []Set
	result T
}

// get calls compute only if the inputs have changed.
func (m *memo[T]) get(compute func() T, inputs ...Set) T {
	isSame := func(a, b Set) bool {
		isSameSlice := len(a) == len(b) && len(a) > 0 && &a[0] == &b[0]
		return isSameSlice || slices.Equal(a, b)
	}
	if !slices.EqualFunc(inputs, m.inputs, isSame) {
		m.inputs = slices.Clone(inputs)
		m.result = compute()
	}
	return m.result
}

// Keys selects the keys that have these positions in a placement.
type Keys struct {
	Placement Placement
	Ranges    Set
}
