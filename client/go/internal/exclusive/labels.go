// SPDX-License-Identifier: MIT

package exclusive

import (
	"cmp"
	"math"
)

// Infinite is the Cut of entries that nobody is known to have continued elsewhere.
const Infinite = math.MaxUint64

// A Label orders two members' entries for one key. Its times come from the members' logical clocks.
type Label struct {
	Born   uint64 // when this history of writes began; 0 if the key has had no request since its reset
	Cut    uint64 // when these entries were reset or became a spare, unless they have had a request since
	IsHeld bool   // otherwise the key is a spare
}

func (l Label) beats(other Label) bool {
	order := cmp.Or(cmp.Compare(l.Born, other.Born), cmp.Compare(l.Cut, other.Cut))
	return order > 0 || order == 0 && l.IsHeld && !other.IsHeld
}

// isPartOf reports whether the winner has all the writes of this loser.
func (l Label) isPartOf(winner Label) bool {
	return l.Born == 0 || l.Born == winner.Born && l.Cut != Infinite
}

func (l Label) isUnused() bool { return l.IsHeld && l.Cut != Infinite }

// A Span is a range with one label.
type Span struct {
	Range
	Label
}

// Labels has ascending spans that do not overlap. Only add modifies its argument.
type Labels []Span

func labelAll(keys Set, label Label) (l Labels) {
	for _, r := range keys {
		l = append(l, Span{r, label})
	}
	return l
}

// add appends a span that starts after the last one.
func (l Labels) add(s Span) Labels {
	if n := len(l) - 1; n >= 0 && l[n].Label == s.Label && l[n].Last+1 == s.First {
		l[n].Last = s.Last
		return l
	}
	return append(l, s)
}

func (l Labels) keys() Set { return l.where(func(Label) bool { return true }) }

func (l Labels) where(matches func(Label) bool) (keys Set) {
	for i, s := range l {
		if !matches(s.Label) {
			continue
		}
		if keys == nil {
			keys = make(Set, 0, len(l)-i)
		}
		keys = keys.Add(s.Range)
	}
	return keys
}

// eachOverlap visits the ranges that both have, in ascending order.
func (l Labels) eachOverlap(other Labels, visit func(r Range, own, other Label)) {
	for len(l) > 0 && len(other) > 0 {
		a, b := l[0], other[0]
		if r := (Range{max(a.First, b.First), min(a.Last, b.Last)}); r.First <= r.Last {
			visit(r, a.Label, b.Label)
		}
		if a.Last <= b.Last {
			l = l[1:]
		} else {
			other = other[1:]
		}
	}
}

func (l Labels) within(keys Set) Labels { return l.appendWithin(nil, keys) }

func (l Labels) without(keys Set) Labels {
	return l.appendWithin(make(Labels, 0, len(l)+len(keys)), All.minus(keys))
}

func (l Labels) appendWithin(result Labels, keys Set) Labels {
	l.eachOverlap(labelAll(keys, Label{}), func(r Range, own, _ Label) { result = append(result, Span{r, own}) })
	return result
}

// with adds other labels, which replace those of the same keys.
func (l Labels) with(other Labels) Labels {
	isReplacing := false
	l.eachOverlap(other, func(Range, Label, Label) { isReplacing = true })
	if isReplacing {
		l = l.without(other.keys())
	}
	result := make(Labels, 0, len(l)+len(other))
	for len(l)+len(other) > 0 {
		if len(l) == 0 || len(other) > 0 && other[0].First < l[0].First {
			l, other = other, l
		}
		result, l = result.add(l[0]), l[1:]
	}
	return result
}
