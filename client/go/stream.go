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

// The approximate bytes that a copy needs beside the texts.
const (
	changeOverhead = 64
	memberOverhead = 384
	metaOverhead   = 320 // for the smallest map
	pairOverhead   = 80
	pointSize      = 13
)

// A stream assembles the pages of a WATCH into snapshots. It does no I/O.
type stream struct {
	received *Snapshot          // the last complete update; at first only its Group is set
	base     *Snapshot          // to which the changes apply; nil between updates
	changes  map[string]*Member // by id; nil removes a member
	size     int64              // of the changes
	maxSize  int64              // of the members, and of their ring; 0: the default
}

// apply takes one page, and reports whether it has completed an update. An error ends the stream.
func (s *stream) apply(page []byte) (isComplete bool, err error) {
	d := decoder{rest: page}
	next := &Snapshot{Group: s.received.Group, instance: d.u64(), version: d.u64(), Digest: d.u64()}
	isSnapshot, hasMore, count := d.flag(), d.flag(), d.u16()
	next.maxSize = cmp.Or(s.maxSize, defaultCopyMemory)
	next.listedPlacement, next.FencingToken = d.name(), fencingToken(next.version)
	if next.Placement = next.listedPlacement; next.Placement == withExceptions {
		next.Placement = "v2"
	}
	if isSnapshot {
		s.base, s.changes, s.size = next, map[string]*Member{}, 0
	} else if s.base == nil {
		s.base, s.changes, s.size = s.received, map[string]*Member{}, 0
	}
	d.require(next.instance == s.base.instance && next.listedPlacement == s.base.listedPlacement)
	for ; count > 0 && d.err == nil; count-- {
		if s.size > next.maxSize {
			return false, next.tooLarge(s.size, "members", "less metadata")
		}
		if isRemoval := d.flag(); isRemoval {
			id := d.name()
			s.changes[id] = nil
			s.size += changeOverhead + int64(len(id))
			continue
		}
		record := d.take(d.u16())
		m, err := decodeMember(record)
		if err != nil {
			return false, err
		}
		m.zone = m.Meta["zone"]
		m.digest = next.digestOf(m)
		m.size = int64(memberOverhead + len(record) + min(len(m.Meta), 1)*metaOverhead + len(m.Meta)*pairOverhead)
		s.changes[m.ID] = m
		s.size += m.size
	}
	if err := d.end(); err != nil || hasMore {
		return false, err
	}
	next.Members = merge(s.base.Members, s.changes)
	if err := next.checkSize(); err != nil {
		return false, err
	}
	if digest := next.computeDigest(); digest != next.Digest {
		return false, fmt.Errorf("group %q has the digest %016x, but its members give %016x",
			next.Group, next.Digest, digest)
	}
	isRepeated := s.base == s.received && len(s.changes) == 0 && next.version == s.base.version
	if !isRepeated {
		s.received = next
	}
	s.base, s.changes = nil, nil
	return true, nil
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
	switch {
	case s.Placement == "crc32" && weight*pointSize > s.maxSize:
		return s.tooLarge(weight*pointSize, "ring", "smaller weights")
	case ring.Supports(s.Placement) && (weight > ring.MaxWeight || len(members) > ring.MaxMembers):
		return fmt.Errorf("%w: group %q is too large: its ring has %d members with a weight of %d, allowed %d and %d; check the registry",
			ErrLimit, s.Group, len(members), weight, ring.MaxMembers, ring.MaxWeight)
	}
	return nil
}

func merge(members []*Member, changes map[string]*Member) []*Member {
	merged := make([]*Member, 0, len(members)+len(changes))
	for _, id := range slices.Sorted(maps.Keys(changes)) {
		i, found := findMember(members, id)
		merged, members = append(merged, members[:i]...), members[i:]
		if found {
			members = members[1:]
		}
		if m := changes[id]; m != nil {
			merged = append(merged, m)
		}
	}
	return append(merged, members...)
}

func (s *Snapshot) digestOf(m *Member) uint64 {
	if !m.InRing {
		return 0
	}
	b := le.AppendUint32(appendNames(nil, s.Group, m.ID, m.Addr), uint32(m.Weight))
	if !ring.Supports(s.Placement) { // only v2 and crc32 have no hash keys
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
