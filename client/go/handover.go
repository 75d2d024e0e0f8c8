// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"errors"
	"slices"
	"time"

	"regfast/internal/lifecycle"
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
	group    lifecycle.Group
	outgoing map[string]*Transfer // by receiver
	incoming []Move
}

// handoverState is guarded by the registration's mu.
type handoverState struct {
	plan
	obstacle error           // why there can be no handover
	received map[string]bool // the senders since the announcement
}

func (h *handoverState) hasCopies() bool {
	for _, t := range h.outgoing {
		if !t.isSent {
			return false
		}
	}
	return !slices.ContainsFunc(h.incoming, func(m Move) bool { return !h.received[m.ID] })
}

// HandoverReceived reports that a whole transfer from the member id has arrived. It is ignored unless
// this member is waiting for transfers.
func (r *Registration) HandoverReceived(id string) {
	r.report(func() {
		if h := &r.handover; r.fields.NextWeight != lifecycle.None && len(h.received) < maxSenders && len(id) <= maxNameSize {
			h.received[id] = true
		}
	})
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
		current.group.IsUnusable = obstacle != nil
		r.report(func() { r.handover.plan, r.handover.obstacle = current, obstacle })
		select {
		case <-changed:
		case <-r.ctx.Done():
		}
	}
}

func (r *Registration) makePlan(s *Snapshot) plan {
	p := plan{snapshot: s, group: r.describeGroup(s), outgoing: map[string]*Transfer{}}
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
			r.report(func() { t.isSent = true })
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
