// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"strings"
)

// A Placement says how keys get their positions.
type Placement uint8

// The values of the placements are their numbers in an envelope.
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

// Unlisted includes an instance whose id another one has taken.
const (
	Unlisted State = iota
	Running
	Left
	Failed
)

// A Version says which exclusive handover a member has. A plain member has none.
type Version uint8

// A member whose metadata states no version has UnknownVersion. It gets no messages, so its keys wait.
const (
	NoHandover Version = iota
	UnknownVersion
	Version2
)

// A Member is a process as a watch lists it.
type Member struct {
	Name
	Addr                 string
	State                State
	Version              Version
	IsJoining, IsHealthy bool
	// IsAtRest says that the member's metadata shows nothing to hand over.
	IsAtRest bool
	// PointsDigest is 0 outside the ring. Otherwise it is any hash of the member's weight, disabled points and pins.
	PointsDigest uint64
}

func (m *Member) isInRing() bool { return m.PointsDigest != 0 }

func (m *Member) hasDeparted() bool { return m.State == Left || m.State == Failed }

// A Ring gives every position an owner. It never changes.
type Ring struct {
	Placement Placement
	Members   []Member
	// Lasts has the last position of each arc. They ascend up to the greatest position.
	Lasts []uint64
	// Owners has the owner of each arc, as an index in Members.
	Owners []int32
}

type ownedKeys struct {
	owner Member
	keys  Set
}

// splitByOwner divides keys among their owners. A nil ring has no owners.
func (r *Ring) splitByOwner(keys Set) []ownedKeys {
	if r == nil || len(keys) == 0 {
		return nil
	}
	parts := make([]ownedKeys, len(r.Members))
	for _, span := range keys {
		arc, _ := slices.BinarySearch(r.Lasts, span.First)
		for first := span.First; ; arc++ {
			last := min(r.Lasts[arc], span.Last)
			part := &parts[r.Owners[arc]]
			part.owner = r.Members[r.Owners[arc]]
			part.keys = part.keys.Add(Range{first, last})
			if last == span.Last {
				break
			}
			first = last + 1
		}
	}
	return slices.DeleteFunc(parts, func(part ownedKeys) bool { return part.keys == nil })
}

func (r *Ring) keysOf(name Name) (keys Set) {
	if r == nil {
		return nil
	}
	index := slices.IndexFunc(r.Members, func(m Member) bool { return m.Name == name })
	var first uint64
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
	// OwnAddr is the address that this member has registered, or empty if that is not known yet.
	OwnAddr string
	// Members is sorted by id.
	Members []Member
	// Ring is nil if the ring is empty, or has another placement than V2 and CRC32.
	Ring *Ring
}

// findID returns the instance that is listed under an id, or the zero value.
func (v *View) findID(id string) Member {
	i, isListed := slices.BinarySearchFunc(v.Members, id, func(m Member, id string) int { return strings.Compare(m.ID, id) })
	if isListed {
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
