// SPDX-License-Identifier: MIT

package exclusive

import "math"

// InUse is the UnusedSince of entries that are in use. It is above all timestamps.
const InUse = math.MaxUint64

// A Label is the version of a key's entries. If two members have a key, it decides whose entries survive.
// Its times come from the members' logical clocks.
type Label struct {
	// Generation identifies an unbroken history of writes, by the time at which it began. It is 0 if the key
	// has not been used since it was reset, so such a key loses against any entries that return.
	Generation uint64
	// UnusedSince is when the key was reset or came into doubt. It is InUse once the key has been used again.
	UnusedSince uint64
	// IsAuthoritative is false for a key in doubt.
	IsAuthoritative bool
}

func (l Label) supersedes(other Label) bool {
	if l.Generation != other.Generation {
		return l.Generation > other.Generation
	}
	if l.UnusedSince != other.UnusedSince {
		return l.UnusedSince > other.UnusedSince
	}
	return l.IsAuthoritative && !other.IsAuthoritative
}

// includes reports whether the entries with this label have all the writes of those that lose against them.
func (l Label) includes(loser Label) bool {
	isEarlierState := loser.Generation == l.Generation && loser.UnusedSince != InUse
	return loser.Generation == 0 || isEarlierState
}

func (l Label) hasGeneration() bool { return l.Generation != 0 }
func (l Label) isInDoubt() bool     { return !l.IsAuthoritative }
func (l Label) isUnused() bool      { return l.IsAuthoritative && l.UnusedSince != InUse }

// markUsed starts a generation with the first use, because another member may have continued the previous one.
func (l *Label) markUsed() {
	if l.isUnused() {
		l.Generation = l.UnusedSince
		l.UnusedSince = InUse
	}
}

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
		a := l[0]
		b := other[0]
		r := Range{max(a.First, b.First), min(a.Last, b.Last)}
		if r.First <= r.Last {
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
		isOwnNext := len(l) > 0 && (len(other) == 0 || l[0].First <= other[0].First)
		if !isOwnNext {
			l, other = other, l
		}
		result = result.add(l[0])
		l = l[1:]
	}
	return result
}
