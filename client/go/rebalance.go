// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"regfast/internal/balance"
	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

const (
	maxServedCost        = 1_000_000
	maxRebalancingWeight = 4000
	defaultHoldRounds    = 30
	inheritTimeout       = 2 * time.Second
)

func (s *Service) checkRebalancing() error {
	switch {
	case !s.Rebalance && s.RebalanceHold != 0:
		return fmt.Errorf("%w: RebalanceHold %v has no effect unless Rebalance is set", ErrInvalid, s.RebalanceHold)
	case s.Rebalance && cmp.Or(s.Placement, "v2") != "v2":
		return fmt.Errorf("%w: Placement %q: Rebalance needs v2", ErrInvalid, s.Placement)
	case s.Rebalance && s.Weight > maxRebalancingWeight:
		return fmt.Errorf("%w: Weight %d: Rebalance allows at most %d; scale the group's weights down", ErrInvalid, s.Weight, maxRebalancingWeight)
	}
	return cmp.Or(checkRange("LoadInterval", s.LoadInterval, 10*time.Millisecond, time.Hour),
		checkRange("RebalanceHold", s.RebalanceHold, 0, 1000*time.Hour))
}

// Served adds a request for a key to the member's load, which the library reports from the first call on.
// [Middleware] and the interceptors of regfastgrpc add the cost 1 for each request and stream that they admit.
//
// The cost is 0 to 1 000 000, in the same unit at all members. Count work, such as bytes or CPU time, but not
// elapsed time. Count a request that you refuse for overload too. Only the first call allocates or waits.
// A key with at least a tenth of the load is named in the log.
func (r *Registration) Served(key string, cost int) {
	m := r.balance.Load()
	if m == nil {
		m = r.meter()
	}
	if cost <= 0 {
		return
	}
	position := ring.Position(false, key)
	cappedCost := uint64(min(cost, maxServedCost))
	m.Add(position, cappedCost)
	m.Largest.Add(key, position, cappedCost)
}

// meter creates the meter on first use. It also starts the rounds, unless inheritDisabledPoints does that.
func (r *Registration) meter() *balance.Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.balance.Load(); m != nil {
		return m
	}
	s := &r.service
	holdRounds := cmp.Or(int((s.RebalanceHold+s.LoadInterval-1)/s.LoadInterval), defaultHoldRounds)
	m := balance.NewMember(holdRounds, rand.New(rand.NewPCG(rand.Uint64(), 0)))
	r.balance.Store(m)
	if !r.hasEnded() && !s.Rebalance {
		r.tasks.Go(func() { r.runRounds(m) })
	}
	return m
}

// inheritDisabledPoints takes over the disabled points of an earlier instance, before the first write replaces its listing.
func (r *Registration) inheritDisabledPoints() {
	w, err := r.Watch()
	if err != nil {
		// The registration is being closed.
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, inheritTimeout)
	defer cancel()
	_ = w.replica.mu.await(ctx, func() bool { return w.Snapshot() != nil || errors.Is(w.Err(), errNotSynchronized) })
	m := r.meter()
	if previous := cmp.Or(w.Snapshot(), &Snapshot{}).Member(r.service.ID); previous != nil {
		m.Disabled = previous.DisabledPoints
	}
	r.reportLoad(m)
	r.tasks.Go(func() { r.runRounds(m) })
}

// runRounds measures and reports the load once in each LoadInterval, until the registration ends.
func (r *Registration) runRounds(m *balance.Member) {
	for start := time.Now(); sleep(r.ctx, r.service.LoadInterval); {
		var g balance.Group
		if r.service.Rebalance {
			g = r.groupOfRound()
		}
		now := time.Now()
		minutes := now.Sub(start).Minutes()
		m.Round(minutes, g)
		hasNewResult := m.Largest.Round(float64(m.Report) * minutes)
		if hasNewResult {
			r.log.Info("regfast: the largest key has much of this member's load", "key", m.Largest.Key, "percent", m.Largest.Percent)
		}
		start = now
		r.reportLoad(m)
	}
}

func (r *Registration) reportLoad(m *balance.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := lifecycle.Report{Load: m.Report, Disabled: m.Disabled, LargestKeyPercent: m.Largest.Percent, Move: m.Move}
	if r.service.Rebalance {
		report.State = m.State()
	}
	r.life.SetReport(report)
	r.stepLocked()
}

// groupOfRound summarizes the copy of the group for a round of rebalancing.
func (r *Registration) groupOfRound() (g balance.Group) {
	v := r.watch.Load().view()
	s := cmp.Or(v.snapshot, &Snapshot{})
	self := s.Member(r.service.ID)
	if self == nil {
		return g
	}
	g.IsCurrent = v.stateNow() == Current && r.isSelf(self) && r.isRegistered()
	g.IsOff = self.RebalancingOff
	g.Disabled = self.DisabledPoints
	isTransferring := r.exclusive != nil && !r.exclusive.isSettled()
	g.IsMoving = isTransferring || slices.ContainsFunc(s.Members, func(m *Member) bool { return m.NextWeight >= 0 })
	if !self.InRing || s.Placement != "v2" {
		return g
	}
	g.Ring = s.owners.ring
	g.Pins = self.Pins
	for _, m := range s.Members {
		if m == self {
			g.Self = len(g.Reports)
		}
		if m.InRing {
			g.Reports = append(g.Reports, m.report())
			g.IDs = append(g.IDs, m.ID)
		}
	}
	return g
}

// report returns the zero value unless the member takes part in rebalancing.
func (m *Member) report() balance.Report {
	isDedicated := m.Weight == 1 && len(m.Pins) > 0
	if m.Load == 0 || m.State != "alive" || !m.Healthy || isDedicated || m.Meta[slowStartKey] != "" {
		return balance.Report{}
	}
	return balance.Report{Load: float64(m.Load), Weight: float64(m.Weight)}
}
