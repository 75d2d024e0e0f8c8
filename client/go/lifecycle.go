// SPDX-License-Identifier: MIT

package regfast

// This file connects a registration to the state machine of internal/lifecycle.

import (
	"cmp"
	"context"
	"time"

	"regfast/internal/lifecycle"
)

func (s *Service) lifecycleOptions() lifecycle.Options {
	options := lifecycle.Options{
		Weight:         cmp.Or(s.Weight, lifecycle.Default),
		Limit:          s.HandoverTimeout,
		SlowStart:      s.SlowStart,
		StartUnhealthy: s.StartUnhealthy,
	}
	if s.Handover != nil {
		options.Handover = lifecycle.BestEffort
	} else if s.Exclusive != nil {
		options.Handover = lifecycle.Exclusive
	}
	return options
}

func (r *Registration) now() time.Duration { return time.Since(r.started) }

// report calls event with mu held, takes a step, and wakes all waiters.
func (r *Registration) report(event func()) {
	r.mu.update(func() {
		event()
		r.stepLocked()
	})
}

func (r *Registration) step() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stepLocked()
}

// stepLocked takes a step of the lifecycle, and passes its fields to the renewer. The caller holds mu.
func (r *Registration) stepLocked() {
	now := r.now()
	phase := r.life.Phase()
	incomplete := r.life.Incomplete()
	neededReads := r.life.NeedsReads()
	if phase == lifecycle.Left {
		return
	}
	var due time.Duration
	if r.exclusive != nil {
		due = r.exclusive.stepLifecycle(now)
	} else {
		due = r.life.Step(now, r.handover.group, lifecycle.Transfers{HasCopies: r.handover.hasCopies()})
	}
	if due == lifecycle.Never {
		r.stepTimer.Stop()
	} else {
		r.stepTimer.Reset(due - now)
	}
	next := r.life.Fields()
	if r.life.Incomplete() != incomplete {
		reason := cmp.Or(r.handover.whyUnusable, context.DeadlineExceeded)
		r.log.Warn("regfast: the member takes its weight although the copies of its handover are incomplete", "error", reason)
	}
	if next.NextWeight != r.fields.NextWeight {
		r.handover.received = map[string]bool{}
	}
	if next != r.fields.Fields || r.life.Phase() != phase || r.life.NeedsReads() != neededReads {
		r.fields.Fields = next
		r.mu.broadcast()
	}
}

// reportUnreadable explains why a member that must read its group first is not registered.
func (r *Registration) reportUnreadable(err error) {
	r.mu.update(func() {
		if r.life.Phase() == lifecycle.Reading {
			r.err = err
		}
	})
}

// defaultWeight returns the weight that the registries give a leased member that states none, in v2 and crc32.
func (s *Snapshot) defaultWeight() int {
	isInEtcd := len(s.Members) > 0 && s.Members[0].Source == "etcd"
	if s.Placement == "crc32" && !isInEtcd {
		return 10000
	}
	return lifecycle.UsualWeight
}

// describeGroup summarizes a copy of the group for the lifecycle.
func (r *Registration) describeGroup(s *Snapshot) lifecycle.Group {
	g := lifecycle.Group{HasCopy: true, Registry: s.instance, DefaultWeight: s.defaultWeight()}
	for _, m := range s.Members {
		g.Add(lifecycle.Member{
			HasOwnID: m.ID == r.service.ID, IsSelf: r.isSelf(m), IsHealthy: m.Healthy,
			InRing: m.InRing, IsDrained: m.Reason == "drained", NextWeight: m.NextWeight,
		})
	}
	return g
}
