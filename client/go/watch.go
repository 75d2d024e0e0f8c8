// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync/atomic"
)

// A Watch keeps a copy of a group up to date, and finds owners in it without the network. It computes
// the placements v2 and crc32. For any other placement, each lookup asks a registry.
//
// While no registry is reachable, lookups use the last copy, and their results are [Stale].
type Watch struct {
	replica  *replica
	isClosed atomic.Bool
}

// Watch starts to follow a group, which need not exist yet. It does not wait for the first copy.
// The watches of one group share their copy and their connection.
func (c *Client) Watch(group string) (*Watch, error) {
	if err := checkName("group", group); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		return nil, ErrClosed
	}
	r := c.replicas[group]
	if r == nil {
		r = c.startReplica(group)
		c.replicas[group] = r
	}
	r.refs++
	return &Watch{replica: r}, nil
}

// Close ends the watch and its trackers. It always returns nil.
func (w *Watch) Close() error {
	wasClosed := w.isClosed.Swap(true)
	if wasClosed {
		return nil
	}
	r := w.replica
	c := w.replica.client
	r.mu.update(func() {
		maps.DeleteFunc(r.trackers, func(t *Tracker, _ bool) bool { return t.watch == w })
	})
	c.mu.Lock()
	r.refs--
	isLast := r.refs == 0
	if isLast {
		delete(c.replicas, r.group)
	}
	c.mu.Unlock()
	if isLast {
		r.cancel()
		<-r.done
	}
	return nil
}

var closedView = &view{err: ErrClosed}

func (w *Watch) view() *view {
	if w.isClosed.Load() {
		return closedView
	}
	return w.replica.view.Load()
}

// Snapshot returns the copy. It is nil before the first one has arrived, and after Close.
func (w *Watch) Snapshot() *Snapshot { return w.view().snapshot }

// State says how far the copy can be trusted now. It is [Unavailable] if there is no copy.
func (w *Watch) State() ClusterState { return w.view().stateNow() }

// Err says why the watch follows no registry, or returns nil. Unless the error is [ErrClosed], the
// watch keeps trying.
func (w *Watch) Err() error { return w.view().err }

// Changed returns a channel that is closed when the result of Snapshot, State or Err may have
// changed. Call it before those methods, so that you miss no change.
func (w *Watch) Changed() <-chan struct{} {
	w.replica.mu.Lock()
	defer w.replica.mu.Unlock()
	return w.replica.mu.changed()
}

// Next waits for a snapshot other than previous, and returns the latest. With nil it waits for the
// first copy. It fails if ctx ends, the watch is closed, or the registries refuse access.
func (w *Watch) Next(ctx context.Context, previous *Snapshot) (*Snapshot, error) {
	v, err := w.next(ctx, previous)
	if err != nil {
		return nil, err
	}
	return v.snapshot, nil
}

func (w *Watch) next(ctx context.Context, previous *Snapshot) (v *view, err error) {
	isNew := false
	err = w.replica.mu.await(ctx, func() bool {
		v = w.view()
		isNew = v.snapshot != nil && v.snapshot != previous
		return isNew || v.err == ErrClosed || isRefusal(v.err)
	})
	switch {
	case isNew:
		return v, nil
	case err != nil && v.snapshot == nil:
		return nil, fmt.Errorf("%w; waiting for the group %q: %w", cmp.Or(v.err, ErrUnavailable), w.replica.group, err)
	}
	return nil, cmp.Or(err, v.err)
}

// await returns a view with a snapshot. It waits for the first one for at most the client's timeout.
func (w *Watch) await(ctx context.Context) (*view, error) {
	if v := w.view(); v.snapshot != nil {
		return v, nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.replica.client.options.Timeout)
	defer cancel()
	return w.next(ctx, nil)
}

// Match returns the owner of a key, or [ErrNotFound] if the ring is empty. It takes no lock, and
// allocates only to extend the cache of a busy group.
//
// ctx and the client's timeout limit the wait for the first copy, and any request to a registry.
func (w *Watch) Match(ctx context.Context, key string) (Owner, error) {
	v := w.view()
	if s := v.snapshot; s != nil && s.owners.ring != nil {
		m := s.owners.of(key)
		return Owner{m.ID, m.Addr, s.FencingToken, v.state}, nil
	}
	return w.matchNow(ctx, key)
}

// matchNow handles all cases of Match, and reads the clock for the state.
func (w *Watch) matchNow(ctx context.Context, key string) (Owner, error) {
	v, err := w.await(ctx)
	if err != nil {
		return Owner{}, err
	}
	s := v.snapshot
	switch {
	case len(s.owners.members) == 0:
		return Owner{}, s.emptyRing()
	case s.owners.ring == nil:
		return w.replica.client.Match(ctx, s.Group, key)
	}
	m := s.owners.of(key)
	return Owner{m.ID, m.Addr, s.FencingToken, v.stateNow()}, nil
}

// Owners returns the replica set of a key, as [Client.Owners] does. It uses ctx as Match does.
func (w *Watch) Owners(ctx context.Context, key string, n int) ([]Owner, error) {
	return w.owners(ctx, opOwners, key, n)
}

// OwnersAcrossZones is like Owners, but takes one member of every zone before a second one of any.
func (w *Watch) OwnersAcrossZones(ctx context.Context, key string, n int) ([]Owner, error) {
	return w.owners(ctx, opOwnersAcrossZones, key, n)
}

func (w *Watch) owners(ctx context.Context, op uint8, key string, n int) ([]Owner, error) {
	if err := checkRange("n", n, 1, MaxOwners); err != nil {
		return nil, err
	}
	v, err := w.await(ctx)
	if err != nil {
		return nil, err
	}
	s := v.snapshot
	ring := v.snapshot.owners.ring
	switch {
	case len(s.owners.members) == 0:
		return nil, s.emptyRing()
	case ring == nil:
		return w.replica.client.owners(ctx, op, s.Group, key, n)
	}
	find := ring.Owners
	if op == opOwnersAcrossZones {
		find = w.replica.pools.of(s.owners).acrossZones
	}
	indexes := find(ring.Hash(key), n)
	owners := make([]Owner, len(indexes))
	for i, index := range indexes {
		m := s.owners.members[index]
		owners[i] = Owner{m.ID, m.Addr, s.FencingToken, v.state}
	}
	return owners, nil
}

// Ownership says whether a member owns a key. Serve the key if Mine is set, so that the service
// outlives its registries. Unless State is [Current], others may have taken over the key; to rule that
// out at the price of availability, refuse the request then, but keep the key's state.
//
// Members learn of a change at different times, so two may briefly both believe that they own a key.
// To have a single writer, let a store check the FencingToken.
type Ownership struct {
	Owner
	Mine bool
}

// Ownership reports whether the member id owns a key. It fails as Match does. Unlike Match it reads
// the clock, so the state is right even directly after a pause of this process.
func (w *Watch) Ownership(ctx context.Context, id, key string) (Ownership, error) {
	owner, err := w.matchNow(ctx, key)
	return Ownership{owner, err == nil && owner.ID == id}, err
}
