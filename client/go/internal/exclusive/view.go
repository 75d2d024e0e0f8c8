// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"strings"
)

// A Placement says how keys get their positions.
type Placement uint8

// The placements, with their numbers in a ticket.
const (
	V2 Placement = iota
	CRC32
)

// A Name identifies one process.
type Name struct {
	ID       string
	Instance uint64
}

// A State says whether a member is running.
type State uint8

// The states. Unlisted includes an instance whose id another one has taken.
const (
	Unlisted State = iota
	Running
	Left
	Failed
)

// A Version is that of a member's exclusive handover.
type Version uint8

// The versions. Members of regfast 0.2 have Version1, which this library does not speak, so their keys wait.
const (
	NoHandover Version = iota
	Version1
	Version2
)

// A Member is a process as a watch lists it.
type Member struct {
	Name
	Addr                 string
	State                State
	Version              Version
	IsJoining, IsHealthy bool
}

func (m *Member) hasDeparted() bool { return m.State == Left || m.State == Failed }

// A Ring gives every position an owner. It never changes.
type Ring struct {
	Placement Placement
	Members   []Member
	Lasts     []uint64 // the last position of each arc, ascending up to the greatest position
	Owners    []int32  // of each arc, as an index in Members
}

// A part has the keys that one member owns.
type part struct {
	Member
	keys Set
}

// split divides keys among their owners. A nil ring has none.
func (r *Ring) split(keys Set) []part {
	if r == nil || len(keys) == 0 {
		return nil
	}
	parts := make([]part, len(r.Members))
	for _, span := range keys {
		arc, _ := slices.BinarySearch(r.Lasts, span.First)
		for first := span.First; ; arc++ {
			p, last := &parts[r.Owners[arc]], min(r.Lasts[arc], span.Last)
			p.Member, p.keys = r.Members[r.Owners[arc]], p.keys.Add(Range{first, last})
			if first = last + 1; last == span.Last {
				break
			}
		}
	}
	return slices.DeleteFunc(parts, func(p part) bool { return p.keys == nil })
}

func (r *Ring) keysOf(name Name) (keys Set) {
	if r == nil {
		return nil
	}
	index, first := slices.IndexFunc(r.Members, func(m Member) bool { return m.Name == name }), uint64(0)
	for arc, last := range r.Lasts {
		if int(r.Owners[arc]) == index {
			keys = keys.Add(Range{first, last})
		}
		first = last + 1
	}
	return keys
}

// A View is one version of a watch's copy. Versions share a ring while no key changes its owner.
type View struct {
	IsCurrent bool
	OwnAddr   string   // that this member has registered; empty if it is not known yet
	Members   []Member // sorted by id
	Ring      *Ring    // nil if it is empty, or has another placement than V2 and CRC32
}

// findID returns the instance that is listed under an id, or the zero value.
func (v *View) findID(id string) Member {
	if i, ok := slices.BinarySearchFunc(v.Members, id, func(m Member, id string) int { return strings.Compare(m.ID, id) }); ok {
		return v.Members[i]
	}
	return Member{}
}

func (v *View) find(name Name) Member {
	if m := v.findID(name.ID); m.Name == name {
		return m
	}
	return Member{}
}
