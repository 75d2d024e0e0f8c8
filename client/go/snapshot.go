// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"regfast/internal/ring"
)

// A Snapshot is one version of a group. It never changes, and must not be modified.
type Snapshot struct {
	Group string
	// Placement is the algorithm that maps keys to members. It is "v2" also if that ring has exceptions.
	Placement string
	// Members is sorted by id, and includes those that have recently left or failed.
	Members []*Member
	// Two snapshots with the same Digest give each key the same owner.
	Digest uint64
	// FencingToken is described at [Owner].
	FencingToken uint64

	// instance identifies the registry that has sent the snapshot, and version is the group's version there.
	instance, version uint64
	// listedPlacement is the registry's name for the placement, which may be withExceptions.
	listedPlacement string
	// maxSize limits the bytes of the members, and separately those of their ring.
	maxSize int64
	owners  *owners
	// nextOwners returns the ring after the announced handovers, which it computes on first use.
	nextOwners func() (*owners, error)
}

// owners has the members in a ring. Snapshots share it while no key changes its owner.
type owners struct {
	placement string
	members   []*Member
	// ring is nil if there are no members, or only a registry can compute the placement.
	ring *ring.Ring

	// next has the last next ring that was derived from this ring, so that its tables can be released.
	next atomic.Pointer[owners]
}

// newOwners builds the ring of the members, or returns previous if that is equivalent. previous may be nil.
func newOwners(placement string, members []*Member, previous *owners) (*owners, error) {
	var previousRing *ring.Ring
	if previous != nil && previous.placement == placement {
		if slices.EqualFunc(members, previous.members, isSameOwner) {
			return previous, nil
		}
		previousRing = previous.ring
	}
	o := &owners{placement: placement, members: members}
	if len(members) == 0 || !ring.Supports(placement) {
		return o, nil
	}
	weights := make([]ring.Member, len(members))
	for i, m := range members {
		weights[i] = ring.Member{ID: m.ID, Weight: m.Weight, Disabled: m.DisabledPoints, Pins: m.Pins}
	}
	var err error
	o.ring, err = ring.New(placement, weights, previousRing)
	return o, err
}

// dropCache releases the tables of the ring and of its next ring. o may be nil.
func (o *owners) dropCache() {
	if o == nil {
		return
	}
	if o.ring != nil {
		o.ring.DropCache()
	}
	o.setNext(nil)
}

// setNext records the next ring, and releases the tables of the next ring that it replaces.
func (o *owners) setNext(next *owners) {
	replaced := o.next.Swap(next)
	if replaced != o {
		replaced.dropCache()
	}
}

// isSameOwner reports whether two records describe the same process with the same place in the ring.
func isSameOwner(a, b *Member) bool {
	if a == b {
		return true
	}
	return a.ID == b.ID && a.Addr == b.Addr && a.Weight == b.Weight &&
		a.HashKey == b.HashKey && a.Instance == b.Instance && a.zone == b.zone &&
		a.DisabledPoints == b.DisabledPoints && slices.Equal(a.Pins, b.Pins)
}

// of returns the owner of a key. There must be a ring.
func (o *owners) of(key string) *Member { return o.members[o.ring.Owner(o.ring.Hash(key))] }

func (s *Snapshot) inRing() []*Member {
	return slices.DeleteFunc(slices.Clone(s.Members), func(m *Member) bool { return !m.InRing })
}

// prepare makes a received snapshot ready for lookups. previous may be nil.
func (s *Snapshot) prepare(previous *owners) (err error) {
	s.owners, err = newOwners(s.Placement, s.inRing(), previous)
	s.nextOwners = sync.OnceValues(func() (*owners, error) {
		next := nextMembers(s.Members)
		if err := s.checkRing(next); err != nil {
			return nil, err
		}
		nextOwners, err := newOwners(s.Placement, next, s.owners)
		s.owners.setNext(nextOwners)
		return nextOwners, err
	})
	return err
}

// nextMembers returns the members that will be in the ring once all have their next weights.
func nextMembers(members []*Member) []*Member {
	var next []*Member
	hasHealthy := false
	willHaveHealthy := false
	for _, m := range members {
		if m.Healthy && m.InRing {
			hasHealthy = true
		}
		if m.NextWeight > 0 {
			changed := *m
			changed.Weight = cmp.Or(m.MarkedWeight, m.NextWeight)
			m = &changed
		} else if m.NextWeight == 0 || !m.isActive() {
			continue
		}
		willHaveHealthy = willHaveHealthy || m.Healthy
		next = append(next, m)
	}
	// The change may start or end panic mode, which keeps unhealthy members in the ring.
	willBeInRing := func(m *Member) bool {
		if m.Healthy {
			return true
		}
		if willHaveHealthy {
			return m.InRing && hasHealthy
		}
		entersByPanicMode := hasHealthy && m.Reason == "check_failed"
		return m.InRing || entersByPanicMode
	}
	return slices.DeleteFunc(next, func(m *Member) bool { return !willBeInRing(m) })
}

// Match returns the owner of a key in this version of the group, so it is always one of Members. It fails
// with [ErrNotFound] if the ring is empty, and with [errors.ErrUnsupported] for a placement other than v2
// and crc32.
func (s *Snapshot) Match(key string) (*Member, error) { return s.ownerAmong(s.owners, key) }

// NextOwner returns the member that will own a key after the handovers that are announced, or else
// its present owner. It fails as Match does.
func (s *Snapshot) NextOwner(key string) (*Member, error) {
	next, err := s.nextOwners()
	if err != nil {
		return nil, err
	}
	return s.ownerAmong(next, key)
}

func (s *Snapshot) ownerAmong(o *owners, key string) (*Member, error) {
	switch {
	case len(o.members) == 0:
		return nil, s.emptyRing()
	case o.ring == nil:
		return nil, fmt.Errorf("regfast: finding an owner in a snapshot with the placement %q: %w; use v2 or crc32",
			s.Placement, errors.ErrUnsupported)
	}
	// The ring may have an older record of the member than this snapshot.
	return s.Member(o.of(key).ID), nil
}

// Member returns the member with an id, or nil.
func (s *Snapshot) Member(id string) *Member {
	if i, ok := findMember(s.Members, id); ok {
		return s.Members[i]
	}
	return nil
}

func findMember(members []*Member, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m *Member, id string) int {
		return strings.Compare(m.ID, id)
	})
}

func (s *Snapshot) emptyRing() error {
	return fmt.Errorf("%w: group %q has no member in its ring", ErrNotFound, s.Group)
}
