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
			encoded, count, err := encodeKeyBatch(batch)
			if err != nil {
				return nil, err
			}
			found, err := c.lookup(ctx, query{op: opMatchMany, group: group, count: count, batch: encoded})
			if err != nil {
				return nil, err
			}
			owners = append(owners, found.owners...)
			batch = batch[count:]
		}
	}
	return owners, nil
}

// encodeKeyBatch encodes as many of the first keys as fit into one request, and returns their number.
func encodeKeyBatch(keys []string) (encoded []byte, count int, err error) {
	for _, key := range keys {
		if err := checkKey(key); err != nil {
			return nil, 0, err
		}
		if len(encoded)+len(key) > MaxKeySize {
			break
		}
		encoded = appendKey(encoded, key)
		count++
	}
	return encoded, count, nil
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

// unlessClosed returns ErrClosed if the client is closed, and otherwise err.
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
	// count is the number of keys or owners. In MATCH_WITH it is the cost, or 0 for no spreading.
	count int
	key   string
	// batch has the encoded keys of MatchMany, and replaces key.
	batch []byte
	// Only MATCH_WITH has a zone.
	zone string
}

// An answer is the decoded reply to a query.
type answer struct {
	// Match and MatchWith set owner. The other lookups set owners.
	owner  Owner
	owners []Owner
	// Only MatchWith sets zone and isOwner.
	zone    string
	isOwner bool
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
		a.isOwner = d.u8() == 1
		a.owner = d.owner(token, state)
		a.zone = string(d.rest)
		d.rest = nil
		d.require(isZone(a.zone))
	case q.op == opMatchMany && q.batch == nil:
		d.require(d.u16() == 1)
		a.owner = d.owner(token, state)
	default:
		count := d.u16()
		isShortReplicaSet := q.op != opMatchMany && 0 < count && count < q.count
		d.require(count == q.count || isShortReplicaSet)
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

// An outage records a search that found no current registry, so that not every lookup repeats the search.
type outage struct {
	bestRank int
	// err is the result of lookups if the search has left no connection to ask.
	err error
	// retryAt is the time from which a lookup starts another search.
	retryAt time.Time
}

// Beyond maxOutages groups, all others share one outage.
const (
	maxOutages  = 8
	otherGroups = ""
)

// isRecent reports whether the outage that the search has found may still last. The search is then
// repeated in the background, because it waits for dead hosts and will probably find nothing better.
func (o outage) isRecent() bool { return time.Since(o.retryAt) < time.Minute }

// lookup sends a query on the shared connection. If the answer is late or not current, it has the
// client search for a better connection, and sends the query again.
func (c *Client) lookup(ctx context.Context, q query) (answer, error) {
	if err := cmp.Or(checkName("group", q.group), ctx.Err()); err != nil {
		return answer{}, err
	}
	now := time.Now()
	// A context with this deadline would cost more than the lookup.
	deadline := now.Add(c.options.Timeout)
	for ; ; now = time.Now() {
		c.mu.Lock()
		cn := c.conn
		known := cmp.Or(c.outageByGroup[q.group], c.outageByGroup[otherGroups])
		isClosed := c.isClosed
		isSearching := c.searching != nil
		c.mu.Unlock()
		if isClosed {
			return answer{}, ErrClosed
		}
		isBackingOff := now.Before(known.retryAt)
		o := outcome[answer]{target: c.registries.given[0]}
		if cn.isOpen() {
			o.target = cn.target
			o.value, o.state, o.err = c.sendHedged(ctx, cn, q, now, deadline)
			o.err = c.credentials.explain(o.err)
			isBestKnown := known.bestRank > rankNoReply && o.rank() >= known.bestRank
			needsNoSearch := isBackingOff || isSearching
			switch {
			case o.state == Current:
				c.clearOutage(q.group, known)
				return o.value, o.failure()
			case isBestKnown && needsNoSearch:
				return o.value, o.failure()
			case isBestKnown && known.bestRank >= rankAnswer && known.isRecent():
				c.replaceConn(cn, q)
				return o.value, o.failure()
			}
		} else if isBackingOff && known.err != nil {
			return answer{}, c.unlessClosed(known.err)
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
		c.replaceConn(cn, q)
		payload, state, err = call.await(ctx, deadline)
	}
	return q.decode(payload, state, err)
}

// awaitReplacement waits for the search that replaceConn starts. It fails if the lookup has no time left.
func (c *Client) awaitReplacement(ctx context.Context, old *conn, q query, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	searching := c.replaceConn(old, q)
	if searching != nil {
		select {
		case <-searching:
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
	}
	return cmp.Or(ctx.Err(), c.ctx.Err())
}

// replaceConn searches for a better connection than old, and returns a channel that is closed afterwards,
// or nil if old is already replaced. The search outlives callers whose deadlines are too short for it.
func (c *Client) replaceConn(old *conn, q query) <-chan struct{} {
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
		c.tasks.Go(func() { c.finishSearch(q.group, s.run(c.ctx)) })
	}
	return c.searching
}

// clearOutage forgets the group's outage, so that a lookup waits for the first search of a new outage.
func (c *Client) clearOutage(group string, known outage) {
	if known.retryAt.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.outageByGroup, group)
}

// finishSearch ends a search, and keeps its connection for the following lookups.
func (c *Client) finishSearch(group string, o outcome[answer]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.searching)
	c.searching = nil
	if o.conn != c.conn {
		c.conn.close()
	}
	c.conn = o.conn
	if o.rank() == rankNoReply {
		o.conn.close()
	}
	maps.DeleteFunc(c.outageByGroup, func(g string, old outage) bool { return g == group || !old.isRecent() })
	if o.state != Current {
		c.recordOutage(group, o)
	}
}

// recordOutage remembers the best outcome of a search that found no current registry. The caller holds mu.
func (c *Client) recordOutage(group string, o outcome[answer]) {
	retryDelay := 100 * time.Millisecond
	if o.rank() != rankNoReply && o.conn != nil {
		retryDelay = 2 * time.Second
	}
	found := outage{bestRank: o.rank(), retryAt: time.Now().Add(retryDelay)}
	if !o.conn.isOpen() {
		found.err = o.failure()
	}
	if len(c.outageByGroup) >= maxOutages {
		group = otherGroups
	}
	c.outageByGroup[group] = found
}
