// SPDX-License-Identifier: MIT

package regfast

// This file translates a watch's snapshots for the rules of the exclusive handover.

import (
	"hash/maphash"

	"regfast/internal/exclusive"
	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

// A viewConverter turns snapshots into the machine's views, and keeps a ring that has not changed.
type viewConverter struct {
	snapshot *Snapshot
	owners   *owners
	view     exclusive.View
}

func (c *viewConverter) convert(s *Snapshot, h *machineHost) exclusive.View {
	if s == nil || s == c.snapshot {
		return c.view
	}
	isNewPlacement := c.snapshot == nil || c.snapshot.Placement != s.Placement
	if isNewPlacement && !ring.Supports(s.Placement) {
		h.log.Warn("regfast: the exclusive handover moves no keys, because it needs the placement v2 or crc32", "placement", s.Placement)
	}
	c.snapshot = s
	c.view.Members = convertMembers(s.Members)
	if s.owners != c.owners {
		c.owners = s.owners
		c.view.Ring = convertRing(s.owners)
	}
	return c.view
}

func convertMembers(members []*Member) []exclusive.Member {
	converted := make([]exclusive.Member, len(members))
	for i, m := range members {
		progress, isExclusive := m.Meta[exclusiveKey]
		converted[i] = exclusive.Member{
			ID: m.ID, Instance: m.Instance, Addr: m.Addr, State: exclusive.Running,
			IsJoining: progress == lifecycle.StatusJoining, IsHealthy: m.Healthy,
			IsAtRest: exclusive.IsAtRest(progress), PointsDigest: pointsDigest(m),
		}
		if isExclusive && m.Meta[versionKey] != "" {
			converted[i].Version = exclusive.Version2
		} else if isExclusive {
			converted[i].Version = exclusive.UnknownVersion
		}
		switch m.State {
		case "left":
			converted[i].State = exclusive.Left
		case "failed":
			converted[i].State = exclusive.Failed
		}
	}
	return converted
}

var digestSeed = maphash.MakeSeed()

// pointsDigest returns 0 only for a member outside the ring.
func pointsDigest(m *Member) uint64 {
	if !m.InRing {
		return 0
	}
	var digest maphash.Hash
	digest.SetSeed(digestSeed)
	maphash.WriteComparable(&digest, m.Weight)
	maphash.WriteComparable(&digest, m.DisabledPoints)
	for _, pin := range m.Pins {
		maphash.WriteComparable(&digest, pin)
	}
	return max(digest.Sum64(), 1)
}

func convertRing(o *owners) *exclusive.Ring {
	if o.ring == nil {
		return nil
	}
	converted := &exclusive.Ring{Placement: placementOf(o.placement), Members: convertMembers(o.members)}
	converted.Lasts, converted.Owners = o.ring.Table()
	return converted
}
