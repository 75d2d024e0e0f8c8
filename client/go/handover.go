// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"regfast/internal/ring"
)

const (
	transferRetryDelay     = 200 * time.Millisecond
	maxConcurrentTransfers = 16
	maxSenders             = 1 << 16 // more than a ring has members
)

// A Transfer has the keys that move from this member to one other. See [Service].
type Transfer struct {
	ID, Addr string // of the receiver

	keys     keySet
	receiver *Member
	share    float64
	cancel   context.CancelFunc
	isSent   bool // guarded by the registration's mu
}

// Includes reports whether a key belongs to the transfer.
func (t *Transfer) Includes(key string) bool {
	receiver := t.keys.find(key)
	return receiver != nil && receiver.ID == t.ID
}

// A plan has the transfers in which this member takes part, according to one snapshot.
type plan struct {
	snapshot *Snapshot
	outgoing map[string]*Transfer // by receiver
	incoming []Move
}

// handoverState is guarded by the registration's mu.
type handoverState struct {
	plan
	obstacle   error           // why there can be no handover
	isStarting bool            // the member has neither announced nor taken its first weight
	received   map[string]bool // the senders since the announcement; nil without one
}

// HandoverReceived reports that a whole transfer from the member id has arrived. It is ignored unless
// this member is waiting for transfers.
func (r *Registration) HandoverReceived(id string) {
	r.mu.update(func() {
		if h := &r.handover; h.received != nil && len(h.received) < maxSenders && len(id) <= maxNameSize {
			h.received[id] = true
		}
	})
}

func (r *Registration) startHandover() {
	r.fields.weight = 0
	r.handover.isStarting = true
	ctx, cancel := context.WithCancel(r.ctx)
	joined := make(chan struct{})
	r.endJoin = func() {
		cancel()
		<-joined
	}
	r.tasks.Go(func() {
		r.join(ctx)
		close(joined)
	})
	r.tasks.Go(r.followGroup)
}

// join takes the first weight, once the present owners have sent their entries.
func (r *Registration) join(ctx context.Context) {
	h := &r.handover
	err := r.mu.await(ctx, func() bool {
		// The successor of the only owner must have its weight when it gets the id.
		return r.isReady() || errors.Is(r.err, ErrStandby) && h.snapshot != nil && !r.hasOtherOwner()
	})
	if err != nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, r.service.HandoverTimeout)
	defer cancel()
	weight := 0
	_ = r.mu.await(limited, func() bool { // without a copy in time, the member starts cold
		if h.snapshot != nil && r.hasOtherOwner() {
			weight = cmp.Or(r.service.Weight, r.defaultWeight(h.snapshot))
		}
		return h.snapshot != nil || h.obstacle != nil
	})
	if weight != 0 {
		r.handOver(limited, weight)
	}
	if ctx.Err() == nil {
		r.takeWeight(cmp.Or(r.service.Weight, unset))
	}
}

// handOver announces a weight, and waits for the transfers in both directions.
func (r *Registration) handOver(ctx context.Context, weight int) {
	h := &r.handover
	ctx, cancel := context.WithTimeout(ctx, r.service.HandoverTimeout)
	defer cancel()
	var before *Snapshot
	r.mu.update(func() {
		before = h.snapshot
		if r.isReady() && h.obstacle == nil {
			r.fields.nextWeight, h.received, h.isStarting = weight, map[string]bool{}, false
		}
	})
	var obstacle error
	err := r.mu.await(ctx, func() bool {
		obstacle = h.obstacle
		isOver := r.hasEnded() || errors.Is(r.err, ErrStandby) || r.fields.nextWeight != weight
		return obstacle != nil || isOver || r.isHandedOver(weight, before)
	})
	if err = cmp.Or(obstacle, err); err != nil && err != context.Canceled {
		r.log.Warn("regfast: the handover is incomplete", "weight", weight, "error", err)
	}
}

func (r *Registration) takeWeight(weight int) {
	r.mu.update(func() {
		r.fields.weight, r.fields.nextWeight, r.awaitsWeight = weight, unset, false
		r.fields.slowStartPercent = 0
		r.handover.received, r.handover.isStarting = nil, false
	})
}

// The caller of isReady, hasOtherOwner and isHandedOver holds mu.

func (r *Registration) isReady() bool { return r.err == nil && !r.fields.isUnhealthy }

func (r *Registration) countOthers(s *Snapshot, matches func(*Member) bool) (count int) {
	for _, m := range s.Members {
		if m.ID != r.service.ID && matches(m) {
			count++
		}
	}
	return count
}

func (r *Registration) hasOtherOwner() bool {
	return r.countOthers(r.handover.snapshot, func(m *Member) bool { return m.InRing && m.Healthy }) > 0
}

// defaultWeight predicts the registry's choice: a group migrated from the Go registry keeps its weight.
func (r *Registration) defaultWeight(s *Snapshot) int {
	isMigrated := func(m *Member) bool { return m.isActive() && m.Weight == migratedWeight }
	if 2*r.countOthers(s, isMigrated) > r.countOthers(s, (*Member).isActive) {
		return migratedWeight
	}
	return usualWeight
}

func (r *Registration) isHandedOver(weight int, before *Snapshot) bool {
	h := &r.handover
	if h.snapshot == nil {
		return false
	}
	self := h.snapshot.Member(r.service.ID)
	if self == nil || !r.isSelf(self) {
		return false
	}
	if self.NextWeight != weight {
		return self.Reason == "drained" // by an operator, so the announcement has no effect
	}
	for _, t := range h.outgoing {
		if !t.isSent {
			return false
		}
	}
	if before != nil && before.instance != h.snapshot.instance && len(h.snapshot.Members) == 1 {
		return false // the registry has restarted, and the other members have not registered again yet
	}
	if weight > 0 {
		return !r.hasOtherOwner() || !slices.ContainsFunc(h.incoming, func(m Move) bool { return !h.received[m.ID] })
	}
	// The last owner stays until the next one has its weight, or the keys would have none.
	stays := func(m *Member) bool { return m.InRing && m.NextWeight != 0 }
	joins := func(m *Member) bool { return !m.InRing && m.NextWeight > 0 && m.Healthy }
	return !self.InRing || r.countOthers(h.snapshot, stays) > 0 || r.countOthers(h.snapshot, joins) == 0
}

// followGroup makes a plan after each change of the group, and runs its outgoing transfers.
func (r *Registration) followGroup() {
	w, err := r.Watch()
	if err != nil {
		return // the registration is being closed
	}
	slots := make(chan struct{}, maxConcurrentTransfers)
	var current plan
	for r.ctx.Err() == nil {
		changed, v := w.Changed(), w.view()
		var obstacle error
		if isRefusal(v.err) {
			obstacle = v.err
		} else if v.snapshot != nil && !ring.Supports(v.snapshot.Placement) {
			obstacle = errors.New("it needs the placement v2 or crc32, not " + v.snapshot.Placement)
		}
		if v.snapshot != nil && v.snapshot != current.snapshot {
			next := r.makePlan(v.snapshot)
			r.replaceTransfers(current.outgoing, next.outgoing, slots)
			current = next
		}
		r.mu.update(func() { r.handover.plan, r.handover.obstacle = current, obstacle })
		select {
		case <-changed:
		case <-r.ctx.Done():
		}
	}
}

func (r *Registration) makePlan(s *Snapshot) plan {
	p := plan{snapshot: s, outgoing: map[string]*Transfer{}}
	next, err := s.nextOwners()
	if err != nil || next == s.owners || next.ring == nil || s.owners.ring == nil {
		return p
	}
	lost, gained := compare(s.owners, next, r.isSelf)
	p.incoming = summarize(gained)
	for _, m := range summarize(lost) {
		p.outgoing[m.ID] = &Transfer{ID: m.ID, Addr: m.Addr, keys: lost, receiver: s.Member(m.ID), share: m.Share}
	}
	return p
}

// replaceTransfers keeps the transfers that have not changed, cancels the rest, and starts the new.
func (r *Registration) replaceTransfers(old, next map[string]*Transfer, slots chan struct{}) {
	for id, t := range old {
		if n := next[id]; n != nil && n.share == t.share && isSameOwner(n.receiver, t.receiver) &&
			n.receiver.NextWeight == t.receiver.NextWeight && n.receiver.Since.Equal(t.receiver.Since) {
			next[id] = t
		} else {
			t.cancel()
		}
	}
	for _, t := range next {
		if t.cancel == nil {
			ctx, cancel := context.WithTimeout(r.ctx, r.service.HandoverTimeout)
			t.cancel = cancel
			r.tasks.Go(func() { r.transfer(ctx, t, slots) })
		}
	}
}

func (r *Registration) transfer(ctx context.Context, t *Transfer, slots chan struct{}) {
	defer t.cancel()
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		err := r.service.Handover(ctx, t)
		<-slots
		if err == nil {
			r.mu.update(func() { t.isSent = true })
			return
		}
		if !sleep(ctx, transferRetryDelay) {
			if ctx.Err() == context.DeadlineExceeded {
				r.log.Warn("regfast: a transfer has failed", "receiver", t.ID, "error", err)
			}
			return
		}
	}
}
