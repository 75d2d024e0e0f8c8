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
	readInterval = time.Second
	// A member that is listed as unhealthy reads less often by failedReadFactor.
	failedReadFactor = 10
)

// checkSlowStart reports whether the service can start slowly in a group with this placement.
func (s *Service) checkSlowStart(placement string) error {
	var problem string
	name, _, _ := strings.Cut(placement, ":")
	defaultsToWeight1 := s.Weight == 0 && !ring.Supports(placement)
	switch {
	case s.SlowStart == 0:
		return nil
	case s.handsOver():
		problem = "Handover or Exclusive: a member that receives its entries does not start cold; choose one of them"
	case name == "ketama" || name == "ring_hash":
		problem = "placement " + placement + ": each step would move keys between the other members; turn it off, or use another placement"
	case s.Weight == 1 || defaultsToWeight1:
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
	// initialOwners has the other members that had keys at the first read, by id. It is nil before that read.
	initialOwners map[string]*Member
	established   map[string]bool
	// isReadDue is set if the health has changed since the last read.
	isReadDue bool
}

func (p *slowStart) changeHealth(isUnhealthy bool) {
	p.isReadDue = true
	if isUnhealthy {
		p.initialOwners = nil
	}
}

// serves reports whether a member can take more load. One that only panic mode keeps in the ring cannot.
func serves(m *Member) bool { return m.InRing && m.Healthy }

// recordInitialOwners notes the other owners, which count as established from then on.
func (p *slowStart) recordInitialOwners(group *Snapshot) (lifecycle.Peers, error) {
	first := map[string]*Member{}
	for _, m := range group.Members {
		if serves(m) && m.ID != p.service.ID {
			first[m.ID] = m
		}
	}
	if len(first) == 0 {
		return lifecycle.PeersNew, nil
	}
	if err := p.service.checkSlowStart(group.Placement); err != nil {
		return lifecycle.PeersDenied, err
	}
	p.initialOwners = first
	p.established = map[string]bool{}
	return lifecycle.PeersEstablished, nil
}

// updateEstablished applies a read, and reports whether most other owners are established. A member that the
// group lacks counts as it did before, because a restarted registry may not know it yet.
func (p *slowStart) updateEstablished(group *Snapshot) bool {
	newcomers := 0
	zoneNewcomers := 0
	zoneEstablished := 0
	for _, m := range group.Members {
		delete(p.established, m.ID)
		if m.ID == p.service.ID || !serves(m) {
			continue
		}
		before, hadKeys := p.initialOwners[m.ID]
		if hadKeys && !p.hasStartedAgain(before, m) {
			p.established[m.ID] = true
			continue
		}
		newcomers++
		if p.sharesZone(m) {
			zoneNewcomers++
		}
	}
	for id := range p.established {
		if p.sharesZone(p.initialOwners[id]) {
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

// hasStartedAgain reports whether another member has begun a slow start of its own. Since alone does not show
// that, because it can also change with the registry.
func (p *slowStart) hasStartedAgain(before, now *Member) bool {
	hasRejoinedWithLowWeight := !now.Since.Equal(before.Since) && now.Weight <= p.life.StepWeight()
	return now.Weight < before.Weight || hasRejoinedWithLowWeight
}

// classify interprets a read of the group for the lifecycle. It returns an error only with PeersDenied.
func (p *slowStart) classify(group *Snapshot, err error) (lifecycle.Peers, error) {
	switch {
	case errors.Is(err, ErrNotFound):
		return lifecycle.PeersNotFound, nil
	case isRefusal(err):
		return lifecycle.PeersDenied, fmt.Errorf("slow start must read the group: %w", err)
	case err != nil:
		return lifecycle.PeersUnavailable, nil
	}
	if p.initialOwners == nil || p.fields.IsUnhealthy {
		peers, err := p.recordInitialOwners(group)
		if peers != lifecycle.PeersEstablished {
			return peers, err
		}
	}
	areMostEstablished := p.updateEstablished(group)
	if !areMostEstablished {
		return lifecycle.PeersNew, nil
	}
	return lifecycle.PeersEstablished, nil
}

// read fetches the group, reports it to the lifecycle, and returns the time until the next read.
func (p *slowStart) read() time.Duration {
	var read lifecycle.Read
	pause := readInterval
	isListedUnhealthy := false
	group, err := p.client.snapshot(p.ctx, p.service.Group)
	if err == nil {
		// A larger group is read less often, which bounds the traffic.
		pause += time.Duration(len(group.Members)) * time.Millisecond
		read.Members = len(group.Members)
		read.DefaultWeight = group.defaultWeight()
		if self := group.Member(p.service.ID); self != nil {
			isListedUnhealthy = !self.Healthy
			read.IsDrained = self.Reason == "drained"
			read.IsKept = isListedUnhealthy && self.InRing
		}
	}
	p.report(func() {
		read.Peers, err = p.classify(group, err)
		p.life.SetRead(read)
		p.isReadDue = false
		if isListedUnhealthy && p.fields.IsUnhealthy {
			pause *= failedReadFactor
		}
	})
	if err != nil {
		p.reportUnreadable(err)
	}
	return pause
}

// run reads the group whenever the lifecycle needs that, until the registration ends.
func (p *slowStart) run() {
	needsReads := func() bool {
		if !p.life.NeedsReads() {
			// The maps can be large, so they are released between slow starts.
			p.initialOwners = nil
			p.established = nil
		}
		return p.life.NeedsReads()
	}
	for p.mu.await(p.ctx, needsReads) == nil {
		pause := p.read()
		ctx, cancel := context.WithTimeout(p.ctx, pause)
		// A read is due however the wait ends.
		_ = p.mu.await(ctx, func() bool { return p.isReadDue })
		cancel()
	}
}
