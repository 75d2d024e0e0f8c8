// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	heartbeatsUntilStale = 4
	// snapshotTimeout limits a whole first update. The client's timeout applies to each of its pages.
	snapshotTimeout = 5 * time.Minute

	// The limits of a registry's own wait for members.
	minMembersWait, maxMembersWait = 3 * time.Second, time.Minute
)

// A subscription is a WATCH on a connection of its own, since it ends only with its connection.
type subscription struct {
	stream
	conn      *conn
	frames    chan frame   // pages and replies to heartbeats, in order
	state     ClusterState // of the last update; Unavailable if it cannot be used
	confirmed time.Time    // when the last request was sent that has been answered
}

// subscribe finds the best registry for a group, and reads its first update. The registry that has
// sent the known snapshot sends only what has changed.
func (c *Client) subscribe(ctx context.Context, known *Snapshot, previous *conn) outcome[*subscription] {
	request := le.AppendUint64(le.AppendUint64(appendNames(nil, known.Group), known.instance), known.version)
	s := search[*subscription]{client: c, previous: previous, stagger: hedgeDelay, timeout: snapshotTimeout}
	s.try = func(ctx context.Context, cn *conn) (*subscription, ClusterState, error) {
		sub := &subscription{conn: cn, frames: make(chan frame, 16), confirmed: time.Now()}
		sub.received, sub.maxSize = known, int64(c.options.MaxCopyMemory)
		cn.send(opWatch, request, cn.into(sub.frames))
		var err error
		for isComplete := false; err == nil && !isComplete; {
			var f frame
			pageCtx, cancel := context.WithTimeout(ctx, c.options.Timeout)
			if f, err = cn.receive(pageCtx, sub.frames); err == nil {
				isComplete, err = sub.take(f, known)
			}
			cancel()
		}
		if err != nil {
			sub.stream = stream{received: known} // the search keeps its best failure
		}
		return sub, sub.state, err
	}
	return s.run(ctx)
}

var (
	errOutOfSync       = errors.New("the watch needs a new snapshot")
	errNotSynchronized = errors.New("not synchronized")
)

// take applies a page. After a complete update it sets the state, given the published snapshot.
func (s *subscription) take(f frame, published *Snapshot) (isComplete bool, err error) {
	state, err := f.result()
	if err != nil {
		return false, err
	}
	if isComplete, err = s.apply(f.payload); err != nil {
		return false, fmt.Errorf("%w: %w", errOutOfSync, err)
	} else if !isComplete {
		return false, nil
	}
	isEmpty := len(s.received.Members) == 0
	isOther := published.owners != nil && published.instance != s.received.instance
	gossips := func(m *Member) bool { return m.InRing && m.Source == "gossip" }
	switch {
	case state == Stale && (isEmpty || isOther):
		// A stale registry may know less than the one from which the copy came.
		state = Unavailable
	case isEmpty && isOther && slices.ContainsFunc(published.Members, gossips):
		// Members that gossip stay listed after they have gone. So this registry has never met
		// them, as after a restart without a data directory.
		state = Unavailable
	}
	s.state = state
	return true, nil
}

func (s *subscription) notSynchronized() error {
	return fmt.Errorf("%w: registry %s is %w for the group %q",
		ErrUnavailable, s.conn.addr, errNotSynchronized, s.received.Group)
}

// A view is what the readers of a replica see. It never changes.
type view struct {
	snapshot *Snapshot // nil before the first one, and after the replica has ended
	state    ClusterState
	expiry   time.Time // of the state
	err      error     // why there is no registry to follow
	source   *conn     // that last made the copy current; nil if its registry has not stayed current
}

// stateNow does not rely on the timer of the replica, which may be late after a pause.
func (v *view) stateNow() ClusterState {
	if time.Until(v.expiry) <= 0 {
		return min(v.state, Stale)
	}
	return v.state
}

// A replica keeps the copy of a group that the watches of one client share.
type replica struct {
	pools  poolCache
	client *Client
	group  string
	refs   int // guarded by the client's mu
	cancel context.CancelFunc
	done   chan struct{}
	expiry *time.Timer

	membersWaited time.Duration // see waitForMembers; belongs to run

	mu       monitor
	view     atomic.Pointer[view] // is written with mu held
	trackers map[*Tracker]bool
	waiters  map[*failureWaiter]bool
}

func (c *Client) startReplica(group string) *replica {
	ctx, cancel := context.WithCancel(c.ctx)
	r := &replica{client: c, group: group, cancel: cancel, done: make(chan struct{}), trackers: map[*Tracker]bool{}}
	r.waiters = map[*failureWaiter]bool{}
	r.view.Store(&view{})
	r.expiry = time.AfterFunc(c.options.StaleAfter, func() { r.change(func(*view) {}) })
	c.tasks.Go(func() {
		r.run(ctx)
		r.expiry.Stop()
		r.published().owners.dropCache()
		r.change(func(v *view) { *v = view{err: ErrClosed} })
		close(r.done)
	})
	return r
}

// change publishes an edited copy of the view, and returns the old one.
func (r *replica) change(edit func(*view)) *view {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.view.Load()
	v := *old
	edit(&v)
	v.state = v.stateNow()
	for t := range r.trackers {
		t.record(old, &v)
	}
	r.view.Store(&v)
	if v.snapshot != old.snapshot || v.state != old.state || v.state != old.stateNow() || v.err != old.err {
		maps.DeleteFunc(r.waiters, func(w *failureWaiter, _ bool) bool { return w.check(&v) })
		r.mu.broadcast()
	}
	return old
}

// published returns the snapshot of the view, or an empty one.
func (r *replica) published() *Snapshot {
	if s := r.view.Load().snapshot; s != nil {
		return s
	}
	return &Snapshot{Group: r.group}
}

func (r *replica) run(ctx context.Context) {
	var previous *conn
	var err error
	for failures := 0; ; failures++ {
		known := r.published()
		if errors.Is(err, errOutOfSync) {
			resync := *known
			resync.instance, resync.version = 0, 0
			known = &resync
		}
		o := r.client.subscribe(ctx, known, previous)
		previous, err = o.conn, o.failure()
		if started := time.Now(); err == nil {
			err = r.follow(ctx, o.value)
			r.client.options.Logger.Debug("regfast: a watch leaves its registry",
				"group", r.group, "registry", o.addr, "reason", err)
			if errors.Is(err, ErrLimit) {
				r.report(err)
			}
			if time.Since(started) > time.Second {
				failures = 0
			}
		} else if ctx.Err() == nil {
			r.report(err)
		}
		previous.close()
		pause := backoff(failures, 10*time.Millisecond, 2*time.Second)
		if errors.Is(err, ErrLimit) { // each attempt downloads the group
			pause = backoff(failures, 500*time.Millisecond, 30*time.Second)
		}
		if ctx.Err() != nil || failures > 0 && !sleep(ctx, pause) {
			return
		}
	}
}

// report records why no registry can be followed.
func (r *replica) report(err error) {
	old := r.change(func(v *view) {
		if v.err = err; isRefusal(err) || errors.Is(err, ErrLimit) {
			v.state, v.source = min(v.state, Stale), nil
		}
	})
	if old.err == nil || isRefusal(err) != isRefusal(old.err) || errors.Is(err, ErrLimit) != errors.Is(old.err, ErrLimit) {
		r.client.options.Logger.Warn("regfast: cannot watch the group", "group", r.group, "error", err)
	}
}

// follow publishes the updates of a subscription, until it fails or another registry may be better.
func (r *replica) follow(ctx context.Context, s *subscription) error {
	var probing sync.WaitGroup
	defer probing.Wait()
	probeCtx, stopProbing := context.WithCancel(ctx)
	defer stopProbing()
	better := make(chan ClusterState)
	if s.state != Current {
		probing.Go(func() { r.probe(probeCtx, better) })
	}
	ticks := time.Tick(r.client.options.StaleAfter / heartbeatsUntilStale)
	var pinged time.Time // zero if no heartbeat is outstanding
	silentTicks := 0
	err := r.publish(s)
	for err == nil {
		select {
		case f := <-s.frames:
			silentTicks = 0
			if f.op == opPing {
				// This counts from the request, since the reply may have waited through a pause.
				s.confirmed, pinged = pinged, time.Time{}
			}
			if err = r.handle(s, f); s.state == Current {
				stopProbing()
			}
		case <-ticks:
			// The last interval is left for the failover, so that the copy stays current.
			if silentTicks++; silentTicks >= heartbeatsUntilStale-1 && len(s.frames) == 0 {
				err = errors.New("no reply to a heartbeat")
			} else if pinged.IsZero() {
				pinged = time.Now()
				s.conn.send(opPing, nil, s.conn.into(s.frames))
			}
		case state := <-better:
			if state > s.state {
				err = fmt.Errorf("another registry is %v", state)
			}
		case <-s.conn.ctx.Done():
			err = context.Cause(s.conn.ctx)
		case <-ctx.Done():
			err = ErrClosed
		}
	}
	return err
}

func (r *replica) handle(s *subscription, f frame) error {
	before := s.state
	if f.op != opPing {
		if _, err := s.take(f, r.published()); err != nil {
			return err
		}
	}
	switch {
	case s.base != nil: // in the middle of an update
		return nil
	case s.state < before:
		// Its members are used only if no other registry is better. The copy stays current during that
		// search, as it does if a registry is silent.
		return fmt.Errorf("the registry has become %v", s.state)
	case f.op == opPing && r.waitForMembers(s):
		return errors.New("the registry is alone, and lacks members")
	}
	return r.publish(s)
}

// probe reports the best state among the registries, at growing intervals.
func (r *replica) probe(ctx context.Context, states chan<- ClusterState) {
	for n := 0; sleep(ctx, backoff(n, time.Second, 30*time.Second)); n++ {
		o := r.client.subscribe(ctx, r.published(), nil)
		o.conn.close()
		select {
		case states <- o.state:
		case <-ctx.Done():
		}
	}
}

// missingTTL returns the longest TTL of the members in the published ring that a registry which is not
// current lacks, or lists as expired. They may be renewing elsewhere, or have yet to reach it.
func (r *replica) missingTTL(s *subscription) (ttl time.Duration) {
	published := r.published()
	if s.state == Current || published == s.received {
		return 0
	}
	for _, m := range published.Members {
		if !m.InRing || m.TTL <= ttl {
			continue
		}
		if received := s.received.Member(m.ID); received == nil || received.Reason == "expired" {
			ttl = max(m.TTL, minMembersWait)
		}
	}
	return min(ttl, maxMembersWait)
}

// waitForMembers counts a heartbeat of a registry that is alone and lacks members. Its list is accepted
// after their TTL. The result is true once, at that time, so that the others are tried first.
func (r *replica) waitForMembers(s *subscription) bool {
	ttl := r.missingTTL(s)
	if s.state != Alone || r.membersWaited >= ttl {
		return false
	}
	r.membersWaited += r.client.options.StaleAfter / heartbeatsUntilStale
	return r.membersWaited >= ttl
}

func (r *replica) publish(s *subscription) error {
	old, ttl := r.published(), r.missingTTL(s)
	if s.state == Unavailable || s.state == Stale && ttl > 0 || ttl > r.membersWaited {
		r.change(func(v *view) { v.state, v.err, v.source = min(v.state, Stale), s.notSynchronized(), nil })
		return nil
	}
	if s.received.owners == nil {
		if err := s.received.prepare(old.owners); err != nil {
			return err
		}
	}
	expiry := s.confirmed.Add(r.client.options.StaleAfter)
	r.membersWaited = 0
	r.change(func(v *view) {
		*v = view{snapshot: s.received, state: s.state, expiry: expiry, source: v.source}
		if s.state != Current {
			v.source = nil
		} else if time.Until(expiry) > 0 {
			v.source = s.conn
		}
	})
	r.expiry.Reset(time.Until(expiry))
	if old.owners != s.received.owners {
		old.owners.dropCache() // trackers may keep the ring for a long time
	}
	return nil
}
