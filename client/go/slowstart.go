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
	failedReadFactor = 10              // a member that is listed as unhealthy reads that much less often
	firstCopyTimeout = 5 * time.Second // without a copy of the group by then, the member takes its full weight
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

// A ramp raises the weight of a new or recovered member in steps.
//
// Weights are relative, so a member that holds back shifts load to the others. It may do so only while
// most other members of the ring are established: they had keys when it first read the group, and have
// not restarted since. At least half of a group then has its full weight. A member with others in its zone
// counts only those, because lookups may stay there.
//
// The registration's mu guards a ramp. The caller of its methods holds mu, except for run and read.
type ramp struct {
	*Registration
	step, accepted int                // 1 to rampSteps; 0 if there is none yet
	served         time.Duration      // in this step
	first          map[string]*Member // the other members that had keys; nil if they are yet to be read
	established    map[string]bool
	nextRead       time.Time
	giveUp         time.Time // zero until a first read has failed
	isDrained      bool      // by an operator
	isSkipped      bool      // the next step is the last
	isSpared       bool      // as last read while its check was failing, its recovery needs no slow start
	hasGoDefault   bool      // it has joined with the default weight of the Go registry
}

func (r *Registration) startRamp() {
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan struct{})
	p := &ramp{Registration: r}
	r.awaitsWeight, r.ramp = true, p
	r.endJoin = func() {
		cancel()
		<-ended
		r.mu.update(func() { r.ramp = nil })
	}
	r.tasks.Go(func() {
		defer close(ended)
		for r.mu.await(ctx, func() bool { return !p.isIdle() }) == nil && ctx.Err() == nil {
			p.run(ctx)
		}
	})
}

func (p *ramp) isIdle() bool { return p.accepted == rampSteps && !p.fields.isUnhealthy }

// changeHealth gives a member that recovers its first weight again.
func (p *ramp) changeHealth(isHealthy bool) {
	if !isHealthy {
		p.first = nil
	} else if p.step > 0 && !p.isSpared && !p.hasGoDefault {
		p.accepted, p.served, p.giveUp, p.isSkipped = 0, 0, time.Time{}, false
		p.takeStep(1)
	}
	p.isSpared, p.nextRead = false, time.Time{}
}

// serves is false for the members that only panic mode keeps in the ring, which cannot take more load.
func serves(m *Member) bool { return m.InRing && m.Healthy }

// takeFirst notes the other owners, and reports whether the member can hold back beside them.
func (p *ramp) takeFirst(group *Snapshot) (bool, error) {
	first, migrated := map[string]*Member{}, 0
	for _, m := range group.Members {
		if serves(m) && m.ID != p.service.ID {
			first[m.ID] = m
			if m.Weight == migratedWeight {
				migrated++
			}
		}
	}
	// That default holds only while most members have it, so lower weights would change it.
	hasGoDefault := p.service.Weight == 0 && 2*migrated > len(first)
	canHoldBack := len(first) > 0 && !hasGoDefault
	if err := p.service.checkSlowStart(group.Placement); err != nil && canHoldBack {
		return false, err
	}
	p.first, p.established = first, map[string]bool{}
	p.hasGoDefault = p.hasGoDefault || hasGoDefault && p.step == 0
	return canHoldBack, nil
}

// onFirstReadFailed keeps a new member out after an error in the configuration. An outage only costs the
// slow start.
func (p *ramp) onFirstReadFailed(err error) {
	switch {
	case errors.Is(err, ErrNotFound) || isRefusal(err) && p.step > 0:
		p.isSkipped = true
	case isRefusal(err) && !p.hasEnded():
		p.err = err
	case p.giveUp.IsZero():
		p.giveUp = time.Now().Add(firstCopyTimeout)
	default:
		p.isSkipped = time.Now().After(p.giveUp)
	}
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

func (p *ramp) sharesZone(m *Member) bool { return m.zone != "" && m.zone == p.service.Meta["zone"] }

// hasStartedAgain does not rely on Since alone, because that can also change with the registry.
func (p *ramp) hasStartedAgain(before, now *Member) bool {
	return now.Weight < before.Weight || !now.Since.Equal(before.Since) && now.Weight <= p.weightAt(p.step)
}

func (p *ramp) weightAt(step int) int {
	return (cmp.Or(p.service.Weight, usualWeight)*step + rampSteps - 1) / rampSteps
}

func (p *ramp) takeStep(step int) {
	p.step, p.fields.weight, p.awaitsWeight = step, p.weightAt(step), false
	if p.fields.slowStartPercent = 100 * step / rampSteps; step == rampSteps {
		p.fields.weight, p.fields.slowStartPercent = cmp.Or(p.service.Weight, unset), 0
	}
	p.mu.broadcast()
}

// read also runs while the check fails, so that the member knows its weight when the check passes.
func (p *ramp) read(ctx context.Context) {
	group, err := p.client.snapshot(ctx, p.service.Group)
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.mu.broadcast()
	isFailing, holdsBack, isKept := p.fields.isUnhealthy, false, false
	pause := rampRetryDelay
	p.isDrained = false
	if err != nil {
		err = fmt.Errorf("slow start must read the group: %w", err)
	} else {
		pause += time.Duration(len(group.Members)) * time.Millisecond // bounds the traffic
		if self := group.Member(p.service.ID); isFailing && self != nil && !self.Healthy {
			pause, isKept = pause*failedReadFactor, self.InRing
		}
		if holdsBack = true; p.first == nil || isFailing {
			holdsBack, err = p.takeFirst(group)
		}
		holdsBack = holdsBack && p.areMostEstablished(group)
	}
	p.nextRead = time.Now().Add(pause)
	switch {
	case isFailing && p.step > 0:
		p.isSpared = !holdsBack || isKept // a member that panic mode keeps in the ring stays warm
	case err == nil:
		p.isSkipped = p.isSkipped || !holdsBack
	case p.first == nil:
		p.onFirstReadFailed(err)
	}
}

func (p *ramp) advance(elapsed time.Duration) {
	stepTime := p.service.SlowStart / (rampSteps - 1)
	switch {
	case p.isSkipped && p.step < rampSteps:
		p.takeStep(rampSteps)
	case p.step == 0:
		if p.first != nil {
			p.takeStep(1)
		}
	case p.isReady() && p.stored == p.fields:
		p.accepted = p.step
		if !p.isDrained {
			// The limit keeps a process that was paused from taking several steps at once.
			p.served += min(elapsed, stepTime)
		}
		if p.step < rampSteps && p.served >= stepTime {
			p.served -= stepTime
			p.takeStep(p.step + 1)
		}
	case p.accepted > 0 && errors.Is(p.err, ErrLimit):
		p.isSkipped = false
		p.takeStep(p.accepted) // or the lease would expire
	}
}

// run returns when the ramp is idle, or ctx ends.
func (p *ramp) run(ctx context.Context) {
	for last := time.Now(); ; {
		p.mu.Lock()
		isDue := time.Until(p.nextRead) <= 0 && (p.step < rampSteps || p.fields.isUnhealthy)
		p.mu.Unlock()
		if isDue {
			p.read(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		p.mu.Lock()
		p.advance(time.Since(last))
		isIdle := p.isIdle()
		if isIdle {
			p.first, p.established = nil, nil
		}
		p.mu.Unlock()
		if last = time.Now(); isIdle || !sleep(ctx, rampTick) {
			return
		}
	}
}
