// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Match asks a registry for the owner of a key. It fails with [ErrNotFound] if there is none.
// Concurrent calls share their system calls, and none waits for the reply to another.
func (c *Client) Match(ctx context.Context, group, key string) (Owner, error) {
	if err := checkKey(key); err != nil {
		return Owner{}, err
	}
	found, err := c.lookup(ctx, query{op: opMatchMany, group: group, count: 1, key: key})
	return found.owner, err
}

// MatchMany returns the owner of each key. Up to 1024 keys and 64 KiB share one request, and the
// group may change between requests.
func (c *Client) MatchMany(ctx context.Context, group string, keys []string) ([]Owner, error) {
	owners := make([]Owner, 0, len(keys))
	for batch := range slices.Chunk(keys, maxBatchKeys) {
		for len(batch) > 0 {
			var encoded []byte
			count := 0
			for _, key := range batch {
				if err := checkKey(key); err != nil {
					return nil, err
				}
				if len(encoded)+len(key) > MaxKeySize {
					break
				}
				encoded = appendKey(encoded, key)
				count++
			}
			found, err := c.lookup(ctx, query{op: opMatchMany, group: group, count: count, batch: encoded})
			if err != nil {
				return nil, err
			}
			owners, batch = append(owners, found.owners...), batch[count:]
		}
	}
	return owners, nil
}

// Owners returns the replica set of a key: its owner, followed by the members that would take over.
// n is 1 to [MaxOwners]. The result is shorter if the ring has fewer members.
func (c *Client) Owners(ctx context.Context, group, key string, n int) ([]Owner, error) {
	return c.owners(ctx, opOwners, group, key, n)
}

// OwnersAcrossZones is like Owners, but takes one member of every zone before a second one of any.
func (c *Client) OwnersAcrossZones(ctx context.Context, group, key string, n int) ([]Owner, error) {
	return c.owners(ctx, opOwnersAcrossZones, group, key, n)
}

func (c *Client) owners(ctx context.Context, op uint8, group, key string, n int) ([]Owner, error) {
	if err := errors.Join(checkKey(key), checkRange("n", n, 1, MaxOwners)); err != nil {
		return nil, err
	}
	found, err := c.lookup(ctx, query{op: op, group: group, count: n, key: key})
	return found.owners, err
}

// Members lists a group by id, including members that have recently left or failed. It fails with
// [ErrNotFound] if there are none. It reads the group on a new connection, so prefer a [Watch] to
// frequent calls.
func (c *Client) Members(ctx context.Context, group string) ([]*Member, error) {
	s, err := c.snapshot(ctx, group)
	if err != nil {
		return nil, err
	}
	return s.Members, nil
}

// snapshot reads the members and the placement of a group, and computes no ring.
func (c *Client) snapshot(ctx context.Context, group string) (*Snapshot, error) {
	ctx, end, err := c.beginCall(ctx, group)
	if err != nil {
		return nil, err
	}
	defer end()
	o := c.subscribe(ctx, &Snapshot{Group: group}, nil)
	o.conn.close()
	switch {
	case o.err != nil:
		return nil, c.unlessClosed(o.failure())
	case o.state == Unavailable:
		return nil, o.value.notSynchronized()
	case len(o.value.received.Members) == 0:
		return nil, fmt.Errorf("%w: no group %q", ErrNotFound, group)
	}
	return o.value.received, nil
}

func checkKey(key string) error { return checkRange("the size of a key", len(key), 0, MaxKeySize) }

// beginCall makes the caller a task until it calls end. The timeout and Close end the new context.
func (c *Client) beginCall(ctx context.Context, group string) (_ context.Context, end func(), _ error) {
	if err := cmp.Or(checkName("group", group), ctx.Err()); err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		return nil, nil, ErrClosed
	}
	c.tasks.Add(1)
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	stop := context.AfterFunc(c.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
		c.tasks.Done()
	}, nil
}

func (c *Client) unlessClosed(err error) error {
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	return err
}

// A query is the request of a lookup.
type query struct {
	op    uint8
	group string
	count int // of keys or owners; in MATCH_WITH the cost, or 0 for no spreading
	key   string
	batch []byte // the encoded keys of MatchMany, instead of key
	zone  string // of MATCH_WITH
}

type answer struct {
	owner   Owner   // of Match and MatchWith
	owners  []Owner // of the other lookups
	zone    string  // of MATCH_WITH
	isOwner bool    // of MATCH_WITH
}

func (q query) appendTo(b []byte) []byte {
	b = le.AppendUint16(appendNames(b, q.group), uint16(q.count))
	switch {
	case q.batch != nil:
		return append(b, q.batch...)
	case q.op == opMatchMany:
		return appendKey(b, q.key)
	case q.op == opMatchWith:
		b = appendNames(b, q.zone)
	}
	return append(b, q.key...)
}

func (q query) send(ctx context.Context, cn *conn) (answer, ClusterState, error) {
	return q.decode(cn.roundTrip(ctx, q.op, q.appendTo(nil)))
}

// decode interprets the results of a call.
func (q query) decode(payload []byte, state ClusterState, err error) (a answer, _ ClusterState, _ error) {
	if err != nil {
		return a, state, err
	}
	d := decoder{rest: payload}
	token := fencingToken(d.u64())
	switch {
	case q.op == opMatchWith:
		a.isOwner, a.owner = d.u8() == 1, d.owner(token, state)
		a.zone, d.rest = string(d.rest), nil
		d.require(isZone(a.zone))
	case q.op == opMatchMany && q.batch == nil:
		d.require(d.u16() == 1)
		a.owner = d.owner(token, state)
	default:
		count := d.u16()
		d.require(count == q.count || q.op != opMatchMany && 0 < count && count < q.count)
		a.owners = make([]Owner, min(count, q.count))
		for i := range a.owners {
			a.owners[i] = d.owner(token, state)
		}
	}
	if err := d.end(); err != nil {
		return answer{}, Unavailable, err
	}
	return a, state, nil
}

// A settlement records a search that found no current registry, so that not every lookup repeats it.
type settlement struct {
	rank  int
	err   error // if it has left no connection to ask
	until time.Time
}

// Beyond maxSettlements groups, all others share one settlement.
const (
	maxSettlements = 8
	otherGroups    = ""
)

// isRecent reports whether the outage that the search has found may still last. The search is then
// repeated in the background, because it waits for dead hosts and will probably find nothing better.
func (s settlement) isRecent() bool { return time.Since(s.until) < time.Minute }

// lookup sends a query on the shared connection. If the answer is late or not current, it has the
// client search for a better connection, and sends the query again.
func (c *Client) lookup(ctx context.Context, q query) (answer, error) {
	if err := cmp.Or(checkName("group", q.group), ctx.Err()); err != nil {
		return answer{}, err
	}
	now := time.Now()
	deadline := now.Add(c.options.Timeout) // a derived context would cost more than the lookup
	for ; ; now = time.Now() {
		c.mu.Lock()
		cn, settled := c.conn, cmp.Or(c.settled[q.group], c.settled[otherGroups])
		isClosed, isSearching := c.isClosed, c.searching != nil
		c.mu.Unlock()
		if isClosed {
			return answer{}, ErrClosed
		}
		isSettled := now.Before(settled.until)
		o := outcome[answer]{target: c.registries.given[0]}
		if cn.isOpen() {
			o.target = cn.target
			o.value, o.state, o.err = c.sendHedged(ctx, cn, q, now, deadline)
			isBestKnown := settled.rank > rankNoReply && o.rank() >= settled.rank
			switch {
			case o.state == Current:
				c.unsettle(q.group, settled)
				return o.value, o.failure()
			case isBestKnown && (isSettled || isSearching):
				return o.value, o.failure()
			case isBestKnown && settled.rank >= rankAnswer && settled.isRecent():
				c.replace(cn, q)
				return o.value, o.failure()
			}
		} else if isSettled && settled.err != nil {
			return answer{}, c.unlessClosed(settled.err)
		}
		if err := c.awaitReplacement(ctx, cn, q, deadline); err != nil {
			if o.state == Unavailable && !isRefusal(o.err) {
				o.err = err
			}
			return o.value, c.unlessClosed(o.failure())
		}
	}
}

// sendHedged sends a query. If the reply is late, it starts a search and keeps waiting.
func (c *Client) sendHedged(ctx context.Context, cn *conn, q query, now, deadline time.Time) (answer, ClusterState, error) {
	delay := min(hedgeDelay, deadline.Sub(now)/2)
	if callersDeadline, ok := ctx.Deadline(); ok {
		delay = min(delay, callersDeadline.Sub(now)/2)
	}
	call := cn.newCall(q.op)
	defer call.release()
	call.request = q.appendTo(call.request)
	payload, state, err := call.await(ctx, now.Add(delay))
	if errors.Is(err, context.DeadlineExceeded) {
		c.replace(cn, q)
		payload, state, err = call.await(ctx, deadline)
	}
	return q.decode(payload, state, err)
}

// awaitReplacement waits for the search that replace starts. It fails if the lookup has no time left.
func (c *Client) awaitReplacement(ctx context.Context, old *conn, q query, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if searching := c.replace(old, q); searching != nil {
		select {
		case <-searching:
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
	}
	return cmp.Or(ctx.Err(), c.ctx.Err())
}

// replace searches for a better connection than old, and returns a channel that is closed afterwards,
// or nil if old is already replaced. The search outlives callers whose deadlines are too short for it.
func (c *Client) replace(old *conn, q query) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.isClosed:
		return c.ctx.Done()
	case c.conn != old:
		return nil
	case c.searching == nil:
		c.searching = make(chan struct{})
		s := search[answer]{client: c, previous: old, timeout: c.options.Timeout, try: q.send}
		s.stagger = min(hedgeDelay, s.timeout/8)
		c.tasks.Go(func() { c.settle(q.group, s.run(c.ctx)) })
	}
	return c.searching
}

// unsettle forgets the group's settlement, so that a lookup waits for the first search of a new outage.
func (c *Client) unsettle(group string, settled settlement) {
	if settled.until.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.settled, group)
}

// settle ends a search, and keeps its connection for the following lookups.
func (c *Client) settle(group string, o outcome[answer]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.searching)
	if o.conn != c.conn {
		c.conn.close()
	}
	c.conn, c.searching = o.conn, nil

	now, period := time.Now(), 100*time.Millisecond
	if o.rank() == rankNoReply {
		o.conn.close()
	} else if o.conn != nil {
		period = 2 * time.Second
	}
	maps.DeleteFunc(c.settled, func(g string, s settlement) bool { return g == group || !s.isRecent() })
	if len(c.settled) >= maxSettlements {
		group = otherGroups
	}
	if o.state != Current {
		settled := settlement{rank: o.rank(), until: now.Add(period)}
		if !o.conn.isOpen() {
			settled.err = o.failure()
		}
		c.settled[group] = settled
	}
}
