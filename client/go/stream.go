// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/zeebo/xxh3"

	"regfast/internal/ring"
)

// defaultCopyMemory admits every ring that a registry admits with its own default.
const defaultCopyMemory = 256 << 20

// These are the approximate bytes that a copy needs beside the texts.
const (
	changeOverhead = 64
	memberOverhead = 384
	// metaOverhead is the size of the smallest map.
	metaOverhead = 320
	pairOverhead = 80
	pointSize    = 13
)

// A stream assembles the pages of a WATCH into snapshots. It does no I/O.
type stream struct {
	// received is the last complete update. At first only its Group is set.
	received *Snapshot
	// base is the snapshot to which the changes apply. It is nil between updates.
	base *Snapshot
	// changes has the new records by id. A nil record removes its member.
	changes     map[string]*Member
	changeBytes int64
	// maxSize limits the bytes of the members, and separately those of their ring. 0 selects the default.
	maxSize int64
}

// apply takes one page, and reports whether it has completed an update. An error ends the stream.
func (s *stream) apply(page []byte) (isComplete bool, err error) {
	d := decoder{rest: page}
	next := &Snapshot{Group: s.received.Group, maxSize: cmp.Or(s.maxSize, defaultCopyMemory)}
	next.instance = d.u64()
	next.version = d.u64()
	next.Digest = d.u64()
	isSnapshot := d.flag()
	hasMore := d.flag()
	count := d.u16()
	next.listedPlacement = d.name()

	next.FencingToken = fencingToken(next.version)
	next.Placement = next.listedPlacement
	if next.Placement == withExceptions {
		next.Placement = "v2"
	}
	if isSnapshot {
		s.beginUpdate(next)
	} else if s.base == nil {
		s.beginUpdate(s.received)
	}
	d.require(next.instance == s.base.instance && next.listedPlacement == s.base.listedPlacement)
	for ; count > 0 && d.err == nil; count-- {
		if err := s.readChange(&d, next); err != nil {
			return false, err
		}
	}
	if err := d.end(); err != nil {
		return false, err
	}
	if hasMore {
		return false, nil
	}
	err = s.finishUpdate(next)
	return err == nil, err
}

func (s *stream) beginUpdate(base *Snapshot) {
	s.base = base
	s.changes = map[string]*Member{}
	s.changeBytes = 0
}

// readChange adds a member's record or its removal to the update that will become next.
func (s *stream) readChange(d *decoder, next *Snapshot) error {
	if s.changeBytes > next.maxSize {
		return next.tooLarge(s.changeBytes, "members", "less metadata")
	}
	isRemoval := d.flag()
	if isRemoval {
		id := d.name()
		s.changes[id] = nil
		s.changeBytes += changeOverhead + int64(len(id))
		return nil
	}
	record := d.take(d.u16())
	m, err := decodeMember(record)
	if err != nil {
		return err
	}
	m.zone = m.Meta["zone"]
	m.digest = next.digestOf(m)
	m.size = int64(memberOverhead + len(record))
	if len(m.Meta) > 0 {
		m.size += int64(metaOverhead + len(m.Meta)*pairOverhead)
	}
	s.changes[m.ID] = m
	s.changeBytes += m.size
	return nil
}

// finishUpdate gives next its members, verifies it, and makes it the received snapshot unless nothing has changed.
func (s *stream) finishUpdate(next *Snapshot) error {
	next.Members = merge(s.base.Members, s.changes)
	if err := next.checkSize(); err != nil {
		return err
	}
	if digest := next.computeDigest(); digest != next.Digest {
		return fmt.Errorf("group %q has the digest %016x, but its members give %016x", next.Group, next.Digest, digest)
	}
	isRepeated := s.base == s.received && len(s.changes) == 0 && next.version == s.base.version
	if !isRepeated {
		s.received = next
	}
	s.base = nil
	s.changes = nil
	return nil
}

func (s *Snapshot) tooLarge(size int64, part, remedy string) error {
	return fmt.Errorf("%w: group %q is too large: it needs at least %d bytes for its %s, allowed %d; use %s, or raise MaxCopyMemory",
		ErrLimit, s.Group, size, part, s.maxSize, remedy)
}

func (s *Snapshot) checkSize() error {
	var size int64
	for _, m := range s.Members {
		size += m.size
	}
	if size > s.maxSize {
		return s.tooLarge(size, "members", "less metadata")
	}
	return s.checkRing(s.inRing())
}

// checkRing reports whether the ring of these members may be built.
func (s *Snapshot) checkRing(members []*Member) error {
	var weight int64
	for _, m := range members {
		weight += int64(m.Weight)
	}
	exceedsRingLimits := weight > ring.MaxWeight || len(members) > ring.MaxMembers
	switch {
	case s.Placement == "crc32" && weight*pointSize > s.maxSize:
		return s.tooLarge(weight*pointSize, "ring", "smaller weights")
	case ring.Supports(s.Placement) && exceedsRingLimits:
		return fmt.Errorf("%w: group %q is too large: its ring has %d members with a weight of %d, allowed %d and %d; check the registry",
			ErrLimit, s.Group, len(members), weight, ring.MaxMembers, ring.MaxWeight)
	}
	return nil
}

// merge returns a copy of the members with the changes applied. Both lists are sorted by id.
func merge(members []*Member, changes map[string]*Member) []*Member {
	merged := make([]*Member, 0, len(members)+len(changes))
	for _, id := range slices.Sorted(maps.Keys(changes)) {
		i, found := findMember(members, id)
		merged = append(merged, members[:i]...)
		members = members[i:]
		if found {
			members = members[1:]
		}
		if m := changes[id]; m != nil {
			merged = append(merged, m)
		}
	}
	return append(merged, members...)
}

// digestOf returns a member's term of the group's digest, as docs/reference/binary-protocol.md defines it.
func (s *Snapshot) digestOf(m *Member) uint64 {
	if !m.InRing {
		return 0
	}
	b := le.AppendUint32(appendNames(nil, s.Group, m.ID, m.Addr), uint32(m.Weight))
	// All placements except v2 and crc32 have hash keys.
	if !ring.Supports(s.Placement) {
		b = appendNames(b, cmp.Or(m.HashKey, m.ID))
	}
	if m.zone != "" {
		b = appendNames(b, m.zone)
	}
	digest := xxh3.Hash(b)
	if m.DisabledPoints != "" {
		digest += xxh3.Hash(append(append(appendNames(b[:0], m.ID), 'd'), m.DisabledPoints...))
	}
	for _, position := range m.Pins {
		digest += xxh3.Hash(le.AppendUint64(append(appendNames(b[:0], m.ID), 'p'), position))
	}
	return digest
}

func (s *Snapshot) computeDigest() uint64 {
	var sum uint64
	for _, m := range s.Members {
		sum += m.digest
	}
	if sum == 0 {
		return 0
	}
	return xxh3.Hash(appendNames(le.AppendUint64(nil, sum), s.listedPlacement))
}
