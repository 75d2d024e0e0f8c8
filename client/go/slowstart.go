// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

const (
	readInterval     = time.Second
	failedReadFactor = 10 // a member that is listed as unhealthy reads that much less often
)

// checkSlowStart reports whether the service can start slowly in a group with this placement.
func (s *Service) checkSlowStart(placement string) error {
	var problem string
	switch name, _, _ := strings.Cut(placement, ":"); {
	case s.SlowStart == 0:
		return nil
	case s.Handover != nil || s.Exclusive != nil:
		problem = "Handover or Exclusive: a member that receives its entries does not start cold; choose one of them"
	case name == "ketama" || name == "ring_hash":
		problem = "placement " + placement + ": each step would move keys between the other members; turn it off, or use another placement"
	case s.Weight == 1 || s.Weight == 0 && !ring.Supports(placement):
		problem = "weight 1: there is no lower weight to start from; multiply the weights of all members by 10"
	default:
		return nil
	}
	return fmt.Errorf("%w: SlowStart with %s", ErrInvalid, problem)
}

// A slowStart reads the group, and tells the lifecycle whether a new or recovered member may hold back.
//
// Weights are relative, so a member that holds back shifts load to the others. It may do so only while
// most other members of the ring are established: they had keys when it first read the group, and have
// not restarted since. At least half of a group then has its full weight. A member with others in its zone
// counts only those, because lookups may stay there.
//
// The registration's mu guards the fields. The caller of the methods holds mu, except for run and read.
type slowStart struct {
	*Registration
	first       map[string]*Member // the other members that had keys; nil if they are yet to be read
	established map[string]bool
	isDue       bool // the health has changed since the last read
}

func (p *slowStart) changeHealth(isUnhealthy bool) {
	if p.isDue = true; isUnhealthy {
		p.first = nil
	}
}

// serves is false for the members that only panic mode keeps in the ring, which cannot take more load.
func serves(m *Member) bool { return m.InRing && m.Healthy }

// takeFirst notes the other owners, which count as established from then on.
func (p *slowStart) takeFirst(group *Snapshot) (lifecycle.Peers, error) {
	first, migrated := map[string]*Member{}, 0
	for _, m := range group.Members {
		if serves(m) && m.ID != p.service.ID {
			first[m.ID] = m
			if m.Weight == migratedWeight {
				migrated++
			}
		}
	}
	if len(first) == 0 {
		return lifecycle.PeersNew, nil
	}
	if p.service.Weight == 0 && 2*migrated > len(first) {
		return lifecycle.PeersMigrated, nil
	}
	if err := p.service.checkSlowStart(group.Placement); err != nil {
		return lifecycle.PeersDenied, err
	}
	p.first, p.established = first, map[string]bool{}
	return lifecycle.PeersEstablished, nil
}

// areMostEstablished counts a member that the group lacks as it did before: a restarted registry may not
// know it yet.
func (p *slowStart) areMostEstablished(group *Snapshot) bool {
	newcomers, zoneNewcomers, zoneEstablished := 0, 0, 0
	for _, m := range group.Members {
		delete(p.established, m.ID)
		switch before, hadKeys := p.first[m.ID]; {
		case m.ID == p.service.ID:
		case serves(m) && hadKeys && !p.hasStartedAgain(before, m):
			p.established[m.ID] = true
		case serves(m):
			newcomers++
			if p.sharesZone(m) {
				zoneNewcomers++
			}
		}
	}
	for id := range p.established {
		if p.sharesZone(p.first[id]) {
			zoneEstablished++
		}
	}
	if zoneEstablished+zoneNewcomers > 0 {
		return zoneEstablished > zoneNewcomers
	}
	return len(p.established) > newcomers
}

func (p *slowStart) sharesZone(m *Member) bool {
	return m.zone != "" && m.zone == p.service.Meta["zone"]
}

// hasStartedAgain does not rely on Since alone, because that can also change with the registry.
func (p *slowStart) hasStartedAgain(before, now *Member) bool {
	return now.Weight < before.Weight || !now.Since.Equal(before.Since) && now.Weight <= p.life.StepWeight()
}

// classify returns an error only with PeersDenied.
func (p *slowStart) classify(group *Snapshot, err error) (lifecycle.Peers, error) {
	switch {
	case errors.Is(err, ErrNotFound):
		return lifecycle.PeersNotFound, nil
	case isRefusal(err):
		return lifecycle.PeersDenied, fmt.Errorf("slow start must read the group: %w", err)
	case err != nil:
		return lifecycle.PeersUnavailable, nil
	}
	if p.first == nil || p.fields.IsUnhealthy {
		if peers, err := p.takeFirst(group); peers != lifecycle.PeersEstablished {
			return peers, err
		}
	}
	if !p.areMostEstablished(group) {
		return lifecycle.PeersNew, nil
	}
	return lifecycle.PeersEstablished, nil
}

// read returns the time until the next read.
func (p *slowStart) read() time.Duration {
	var read lifecycle.Read
	pause, isListedUnhealthy := readInterval, false
	group, err := p.client.snapshot(p.ctx, p.service.Group)
	if err == nil {
		pause += time.Duration(len(group.Members)) * time.Millisecond // bounds the traffic
		read.Members = len(group.Members)
		if self := group.Member(p.service.ID); self != nil {
			isListedUnhealthy = !self.Healthy
			read.IsDrained, read.IsKept = self.Reason == "drained", isListedUnhealthy && self.InRing
		}
	}
	p.report(func() {
		read.Peers, err = p.classify(group, err)
		p.life.SetRead(read)
		if p.isDue = false; isListedUnhealthy && p.fields.IsUnhealthy {
			pause *= failedReadFactor
		}
	})
	if err != nil {
		p.reportUnreadable(err)
	}
	return pause
}

func (p *slowStart) run() {
	needsReads := func() bool {
		if !p.life.NeedsReads() {
			p.first, p.established = nil, nil // they can be large
		}
		return p.life.NeedsReads()
	}
	for p.mu.await(p.ctx, needsReads) == nil {
		ctx, cancel := context.WithTimeout(p.ctx, p.read())
		_ = p.mu.await(ctx, func() bool { return p.isDue }) // either way a read is due
		cancel()
	}
}
