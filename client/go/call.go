// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"time"
)

// expiryInterval limits how often a connection scans its calls while many of them are late.
const expiryInterval = 5 * time.Millisecond

// A call is a request that has one reply. A connection reuses its calls, and has one timer for all of
// them, so that a lookup allocates only its answer and waits on a channel of its own.
type call struct {
	conn *conn
	// events has room for an expiry and the final event.
	events chan callEvent
	// deadline is zero if the call has none. The connection's mu guards it.
	deadline time.Time

	op      uint8
	request []byte
	// id is assigned when the request is queued.
	id         uint32
	isQueued   bool
	isAnswered bool
}

// A callEvent is a reply, or the error of an expired deadline or an ended connection.
type callEvent struct {
	reply frame
	err   error
}

// newCall returns a call with an empty request. The caller must release it.
func (cn *conn) newCall(op uint8) *call {
	c, ok := cn.idleCalls.Get().(*call)
	if !ok {
		c = &call{conn: cn, events: make(chan callEvent, 2)}
	}
	c.op = op
	c.request = c.request[:0]
	c.isQueued = false
	c.isAnswered = false
	return c
}

// release ends the call. Only an answered call is reused, because the reading goroutine may be about
// to deliver a reply to any other.
func (c *call) release() {
	cn := c.conn
	if c.isAnswered {
		cn.idleCalls.Put(c)
		cn.finishResuming()
		return
	}
	if !c.isQueued {
		return
	}
	isWithdrawn := c.withdraw()
	if !isWithdrawn {
		cn.finishResuming()
	}
}

// finishResuming records that a caller is done with its reply. The last such caller starts the next write.
func (cn *conn) finishResuming() {
	remaining := cn.resuming.Add(-1)
	if remaining != 0 {
		return
	}
	cn.mu.Lock()
	defer cn.mu.Unlock()
	cn.startWrite()
}

// withdraw makes the connection ignore the reply. It returns false if that is too late.
func (c *call) withdraw() bool {
	cn := c.conn
	cn.mu.Lock()
	defer cn.mu.Unlock()
	isWaiting := cn.calls[c.id] != nil
	delete(cn.calls, c.id)
	return isWaiting
}

func (c *call) notify(event callEvent) {
	select {
	case c.events <- event:
	default:
		// The caller has stopped waiting.
	}
}

// await sends the request, and returns the payload and the result of its reply. At the deadline, which
// may be zero, it fails with context.DeadlineExceeded, and may be called again to wait longer.
func (c *call) await(ctx context.Context, deadline time.Time) ([]byte, ClusterState, error) {
	for {
		isSubmitted := c.trySubmit(deadline)
		if isSubmitted {
			break
		}
		if err := c.conn.awaitCapacity(ctx, deadline); err != nil {
			return nil, Unavailable, err
		}
	}
	event := c.nextEvent(ctx)
	if event.err != nil {
		return nil, Unavailable, event.err
	}
	if event.reply.op != c.op {
		return nil, Unavailable, errMalformed
	}
	c.isAnswered = true
	state, err := event.reply.result()
	return event.reply.payload, state, err
}

// trySubmit sets the deadline, and queues the request once. It returns false if the queue is full.
func (c *call) trySubmit(deadline time.Time) bool {
	cn := c.conn
	cn.mu.Lock()
	defer cn.mu.Unlock()
	if cn.endErr != nil {
		c.notify(callEvent{err: cn.endErr})
		return true
	}
	if !c.isQueued {
		if len(cn.queue) >= maxQueueSize {
			return false
		}
		c.id = cn.enqueue(c.op, c.request)
		c.isQueued = true
		cn.calls[c.id] = c
	}
	c.deadline = deadline
	if !deadline.IsZero() {
		cn.expireAt(deadline)
	}
	return true
}

func (c *call) nextEvent(ctx context.Context) callEvent {
	done := ctx.Done()
	if done == nil {
		return <-c.events
	}
	select {
	case event := <-c.events:
		return event
	case <-done:
		return callEvent{err: ctx.Err()}
	}
}

// awaitCapacity waits until the queue has room for a request, or the connection has ended.
func (cn *conn) awaitCapacity(ctx context.Context, deadline time.Time) error {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return cn.mu.await(ctx, func() bool { return len(cn.queue) < maxQueueSize || cn.endErr != nil })
}

// expireAt makes expireCalls run at the given time or earlier. The caller holds the lock.
func (cn *conn) expireAt(when time.Time) {
	if cn.nextExpiry.IsZero() || when.Before(cn.nextExpiry) {
		cn.nextExpiry = when
		cn.expiry.Reset(time.Until(when))
	}
}

// expireCalls notifies the calls whose deadlines have passed. They can still get their replies.
func (cn *conn) expireCalls() {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	now := time.Now()
	cn.nextExpiry = time.Time{}
	for _, c := range cn.calls {
		if c.deadline.After(now) {
			cn.expireAt(now.Add(max(c.deadline.Sub(now), expiryInterval)))
		} else if !c.deadline.IsZero() {
			c.deadline = time.Time{}
			c.notify(callEvent{err: context.DeadlineExceeded})
		}
	}
}

// endCalls fails the present and future calls, after the last reply has been delivered.
func (cn *conn) endCalls(err error) {
	cn.mu.update(func() {
		cn.endErr = err
		cn.expiry.Stop()
		for _, c := range cn.calls {
			c.notify(callEvent{err: err})
		}
		clear(cn.calls)
	})
}

// roundTrip makes a call that only ctx limits.
func (cn *conn) roundTrip(ctx context.Context, op uint8, request []byte) ([]byte, ClusterState, error) {
	c := cn.newCall(op)
	defer c.release()
	c.request = append(c.request, request...)
	return c.await(ctx, time.Time{})
}
