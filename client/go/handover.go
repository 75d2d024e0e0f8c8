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
	// maxSenders exceeds the number of members that a registry allows in a ring.
	maxSenders = 1 << 16
)

// A Transfer has the keys that move from this member to one other. See [Service].
type Transfer struct {
	// ID and Addr are those of the receiver.
	ID, Addr string

	keys     keySet
	receiver *Member
	share    float64
	cancel   context.CancelFunc
	// The registration's mu guards isSent.
	isSent bool
}

// Includes reports whether a key belongs to the transfer.
func (t *Transfer) Includes(key string) bool {
	receiver := t.keys.find(key)
	return receiver != nil && receiver.ID == t.ID
}

// isSameAs reports whether two transfers send the same share to a receiver that has not changed.
func (t *Transfer) isSameAs(other *Transfer) bool {
	return t.share == other.share && isSameOwner(t.receiver, other.receiver) &&
		t.receiver.NextWeight == other.receiver.NextWeight && t.receiver.Since.Equal(other.receiver.Since)
}

// A plan has the transfers in which this member takes part, according to one snapshot.
type plan struct {
	snapshot *Snapshot
	group    lifecycle.Group
	// outgoing is indexed by the receiver's id.
	outgoing map[string]*Transfer
	incoming []Move
}

// A handoverState has the progress of Service.Handover. The registration's mu guards it.
type handoverState struct {
	plan
	// whyUnusable says why there can be no handover, or is nil.
	whyUnusable error
	// received has the ids of the members whose transfers have arrived since the next weight was announced.
	received map[string]bool
}

// hasCopies reports whether all transfers of the plan have been sent and received.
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
		h := &r.handover
		isWaiting := r.fields.NextWeight != lifecycle.None
		if isWaiting && len(h.received) < maxSenders && len(id) <= maxNameSize {
			h.received[id] = true
		}
	})
}

// followGroup makes a plan after each change of the group, and runs its outgoing transfers.
func (r *Registration) followGroup() {
	w, err := r.Watch()
	if err != nil {
		// The registration is being closed.
		return
	}
	slots := make(chan struct{}, maxConcurrentTransfers)
	var current plan
	for r.ctx.Err() == nil {
		changed := w.Changed()
		v := w.view()
		whyUnusable := v.checkHandover()
		if v.snapshot != nil && v.snapshot != current.snapshot {
			next := r.makePlan(v.snapshot)
			r.replaceTransfers(current.outgoing, next.outgoing, slots)
			current = next
		}
		current.group.IsUnusable = whyUnusable != nil
		r.report(func() {
			r.handover.plan = current
			r.handover.whyUnusable = whyUnusable
		})
		select {
		case <-changed:
		case <-r.ctx.Done():
		}
	}
}

// checkHandover returns the reason why the view allows no handover, or nil.
func (v *view) checkHandover() error {
	if isRefusal(v.err) {
		return v.err
	}
	if v.snapshot != nil && !ring.Supports(v.snapshot.Placement) {
		return errors.New("it needs the placement v2 or crc32, not " + v.snapshot.Placement)
	}
	return nil
}

// makePlan finds this member's transfers by comparing the ring of a snapshot with its next ring.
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
		if n := next[id]; n != nil && n.isSameAs(t) {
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

// transfer calls Service.Handover until it succeeds or ctx ends. Each call occupies one of the slots.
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
		mayRetry := sleep(ctx, transferRetryDelay)
		if !mayRetry {
			if ctx.Err() == context.DeadlineExceeded {
				r.log.Warn("regfast: a transfer has failed", "receiver", t.ID, "error", err)
			}
			return
		}
	}
}
