// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"regfast/internal/ring"
)

const (
	rampSteps        = 10
	rampTick         = 50 * time.Millisecond
	rampRetryDelay   = time.Second
	firstCopyTimeout = 5 * time.Second // without a copy of the group by then, the member takes its full weight
)

// checkSlowStart reports whether the service can start slowly in a group with this placement.
func (s *Service) checkSlowStart(placement string) error {
	var problem string
	switch name, _, _ := strings.Cut(placement, ":"); {
	case s.SlowStart == 0:
		return nil
	case s.Handover != nil:
		problem = "Handover: a member that receives its entries does not start cold; choose one of them"
	case name == "ketama" || name == "ring_hash":
		problem = "placement " + placement + ": each step would move keys between the other members; turn it off, or use another placement"
	case s.Weight == 1 || s.Weight == 0 && !ring.Supports(placement):
		problem = "weight 1: there is no lower weight to start from; multiply the weights of all members by 10"
	default:
		return nil
	}
	return fmt.Errorf("%w: SlowStart with %s", ErrInvalid, problem)
}

// A ramp raises the weight of a new member in steps.
//
// Weights are relative, so a member that holds back shifts load to the others. It may do so only while
// most other members of the ring are established: they had keys when it first read the group, and have
// not restarted since. At least half of a group then has its full weight. The same holds within its zone,
// because lookups may stay there.
type ramp struct {
	*Registration
	weight      int                // of the present step
	first       map[string]*Member // the other members that had keys
	established map[string]bool
	isDrained   bool // by an operator
}

func (r *Registration) startRamp() {
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan struct{})
	r.awaitsWeight = true
	r.endJoin = func() {
		cancel()
		<-ended
	}
	r.tasks.Go(func() {
		defer close(ended)
		p := ramp{Registration: r, established: map[string]bool{}}
		if first := p.readFirst(ctx); first != nil {
			p.run(ctx, first)
		} else if ctx.Err() == nil {
			p.takeStep(rampSteps)
		}
	})
}

// readFirst returns the group, or nil if the member is to take its full weight at once. An error in the
// configuration keeps the member out. An outage only costs the slow start.
func (p *ramp) readFirst(ctx context.Context) *Snapshot {
	for deadline := time.Now().Add(firstCopyTimeout); ; {
		group, err := p.client.snapshot(ctx, p.service.Group)
		if err != nil {
			err = fmt.Errorf("slow start must read the group: %w", err)
		} else if !p.takeFirst(group) {
			return nil
		} else if err = p.service.checkSlowStart(group.Placement); err == nil {
			return group
		}
		if errors.Is(err, ErrNotFound) || !isRefusal(err) && time.Now().After(deadline) {
			return nil
		}
		p.mu.update(func() {
			if isRefusal(err) && !p.hasEnded() {
				p.err = err
			}
		})
		if !sleep(ctx, rampRetryDelay) {
			return nil
		}
	}
}

// takeFirst notes the other owners, and reports whether the member can hold back beside them.
func (p *ramp) takeFirst(group *Snapshot) bool {
	p.first = map[string]*Member{}
	migrated := 0
	for _, m := range group.Members {
		if m.InRing && m.ID != p.service.ID {
			p.first[m.ID] = m
			if m.Weight == migratedWeight {
				migrated++
			}
		}
	}
	// That default holds only while most members have it, so lower weights would change it.
	return len(p.first) > 0 && (p.service.Weight != 0 || 2*migrated <= len(p.first))
}

// areMostEstablished counts a member that the group lacks as it did before: a restarted registry may not
// know it yet.
func (p *ramp) areMostEstablished(group *Snapshot) bool {
	newcomers, zoneNewcomers, zoneEstablished := 0, 0, 0
	for _, m := range group.Members {
		delete(p.established, m.ID)
		switch before, hadKeys := p.first[m.ID]; {
		case m.ID == p.service.ID:
			p.isDrained = m.Reason == "drained"
		case m.InRing && hadKeys && !p.hasStartedAgain(before, m):
			p.established[m.ID] = true
		case m.InRing:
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
	return len(p.established) > newcomers && (zoneNewcomers == 0 || zoneEstablished > zoneNewcomers)
}

func (p *ramp) sharesZone(m *Member) bool { return m.zone != "" && m.zone == p.service.Meta["zone"] }

// hasStartedAgain does not rely on Since alone, because that can also change with the registry.
func (p *ramp) hasStartedAgain(before, now *Member) bool {
	return now.Weight < before.Weight || !now.Since.Equal(before.Since) && now.Weight <= p.weight
}

func (p *ramp) takeStep(step int) {
	p.weight = cmp.Or(p.service.Weight, unset)
	if step < rampSteps {
		p.weight = (cmp.Or(p.service.Weight, usualWeight)*step + rampSteps - 1) / rampSteps
	}
	p.takeWeight(p.weight)
}

func (p *ramp) run(ctx context.Context, first *Snapshot) {
	p.areMostEstablished(first)
	stepTime := p.service.SlowStart / (rampSteps - 1)
	readInterval := time.Second + time.Duration(len(first.Members))*time.Millisecond // bounds the traffic
	step, accepted := 1, 0
	var served time.Duration // in this step
	p.takeStep(step)
	for last, lastRead := time.Now(), time.Now(); sleep(ctx, rampTick); {
		before := step
		// The limit keeps a process that was paused from taking several steps at once.
		elapsed := min(time.Since(last), stepTime)
		last = time.Now()
		p.mu.Lock()
		isReady := p.isReady() && p.stored == p.fields
		isRefused := errors.Is(p.err, ErrLimit)
		p.mu.Unlock()
		switch {
		case isReady && step == rampSteps:
			return
		case isReady && !p.isDrained:
			accepted = step
			if served += elapsed; served >= stepTime {
				step, served = step+1, served-stepTime
			}
		case isRefused && accepted > 0:
			step = accepted // or the lease would expire
		}
		if step == before && step < rampSteps && time.Since(lastRead) >= readInterval {
			group, err := p.client.snapshot(ctx, p.service.Group)
			lastRead, p.isDrained = time.Now(), false
			if err == nil && !p.areMostEstablished(group) {
				step = rampSteps
			}
		}
		if step != before {
			p.takeStep(step)
		}
	}
}
