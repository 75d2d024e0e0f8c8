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

// maxMembers is the limit of a registry. It bounds the memory that a faulty peer can use.
const maxMembers = 1 << 21

// A stream assembles the pages of a WATCH into snapshots. It does no I/O.
type stream struct {
	received *Snapshot          // the last complete update; at first only its Group is set
	base     *Snapshot          // to which the changes apply; nil between updates
	changes  map[string]*Member // by id; nil removes a member
}

// apply takes one page, and reports whether it has completed an update. An error ends the stream.
func (s *stream) apply(page []byte) (isComplete bool, err error) {
	d := decoder{rest: page}
	next := &Snapshot{Group: s.received.Group, instance: d.u64(), version: d.u64(), Digest: d.u64()}
	isSnapshot, hasMore, count := d.flag(), d.flag(), d.u16()
	next.Placement, next.FencingToken = d.name(), fencingToken(next.version)
	if isSnapshot {
		s.base, s.changes = next, map[string]*Member{}
	} else if s.base == nil {
		s.base, s.changes = s.received, map[string]*Member{}
	}
	d.require(next.instance == s.base.instance && next.Placement == s.base.Placement)
	for ; count > 0 && d.err == nil; count-- {
		if isRemoval := d.flag(); isRemoval {
			s.changes[d.name()] = nil
			continue
		}
		m, err := decodeMember(d.take(d.u16()))
		if err != nil {
			return false, err
		}
		m.zone = m.Meta["zone"]
		m.digest = next.digestOf(m)
		s.changes[m.ID] = m
	}
	d.require(len(s.changes) <= maxMembers && len(s.base.Members) <= maxMembers)
	if err := d.end(); err != nil || hasMore {
		return false, err
	}
	next.Members = merge(s.base.Members, s.changes)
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
	return xxh3.Hash(b)
}

func (s *Snapshot) computeDigest() uint64 {
	var sum uint64
	for _, m := range s.Members {
		sum += m.digest
	}
	if sum == 0 {
		return 0
	}
	return xxh3.Hash(appendNames(le.AppendUint64(nil, sum), s.Placement))
}
