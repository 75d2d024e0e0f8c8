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

	// A replica waits for missing members within the same limits as a registry does.
	minMembersWait = 3 * time.Second
	maxMembersWait = time.Minute
)

// A subscription is a WATCH on a connection of its own, since it ends only with its connection.
type subscription struct {
	stream
	conn *conn
	// frames has the pages and the replies to heartbeats, in order.
	frames chan frame
	// state is that of the last update, or Unavailable if that update cannot be used.
	state ClusterState
	// confirmedAt is the time at which the last answered request was sent.
	confirmedAt time.Time
}

// subscribe finds the best registry for a group, and reads its first update. The registry that has
// sent the known snapshot sends only what has changed.
func (c *Client) subscribe(ctx context.Context, known *Snapshot, previous *conn) outcome[*subscription] {
	request := appendNames(nil, known.Group)
	request = le.AppendUint64(request, known.instance)
	request = le.AppendUint64(request, known.version)
	s := search[*subscription]{client: c, previous: previous, stagger: hedgeDelay, timeout: snapshotTimeout}
	s.try = func(ctx context.Context, cn *conn) (*subscription, ClusterState, error) {
		sub := &subscription{conn: cn, frames: make(chan frame, 16), confirmedAt: time.Now()}
		sub.received = known
		sub.maxSize = int64(c.options.MaxCopyMemory)
		cn.send(opWatch, request, cn.into(sub.frames))
		err := sub.readFirstUpdate(ctx, known, c.options.Timeout)
		if err != nil {
			// The search keeps its best failure, which must not keep a partial update in memory.
			sub.stream = stream{received: known}
		}
		return sub, sub.state, err
	}
	return s.run(ctx)
}

// readFirstUpdate applies pages until an update is complete.
func (s *subscription) readFirstUpdate(ctx context.Context, known *Snapshot, pageTimeout time.Duration) error {
	for {
		pageCtx, cancel := context.WithTimeout(ctx, pageTimeout)
		f, err := s.conn.receive(pageCtx, s.frames)
		cancel()
		if err != nil {
			return err
		}
		isComplete, err := s.applyPage(f, known)
		if err != nil || isComplete {
			return err
		}
	}
}

var (
	errOutOfSync       = errors.New("the watch needs a new snapshot")
	errNotSynchronized = errors.New("not synchronized")
)

// applyPage adds a page to the stream. After a complete update it sets the state, given the published snapshot.
func (s *subscription) applyPage(f frame, published *Snapshot) (isComplete bool, err error) {
	state, err := f.result()
	if err != nil {
		return false, err
	}
	isComplete, err = s.apply(f.payload)
	if err != nil {
		return false, fmt.Errorf("%w: %w", errOutOfSync, err)
	}
	if !isComplete {
		return false, nil
	}
	s.state = state
	if s.mayKnowLessThan(published) {
		s.state = Unavailable
	}
	return true, nil
}

// mayKnowLessThan reports whether the received update must not replace the published snapshot.
func (s *subscription) mayKnowLessThan(published *Snapshot) bool {
	isEmpty := len(s.received.Members) == 0
	isOtherRegistry := published.owners != nil && published.instance != s.received.instance
	if s.state == Stale {
		// A stale registry may know less than the one from which the copy came.
		return isEmpty || isOtherRegistry
	}
	// Members that gossip stay listed after they have gone. So a registry that lists none has never met
	// them, as after a restart without a data directory.
	gossips := func(m *Member) bool { return m.InRing && m.Source == "gossip" }
	return isEmpty && isOtherRegistry && slices.ContainsFunc(published.Members, gossips)
}

func (s *subscription) notSynchronized() error {
	return fmt.Errorf("%w: registry %s is %w for the group %q",
		ErrUnavailable, s.conn.addr, errNotSynchronized, s.received.Group)
}

// A view is what the readers of a replica see. It never changes.
type view struct {
	// snapshot is nil before the first update, and after the replica has ended.
	snapshot *Snapshot
	state    ClusterState
	// expiry is the time at which the state becomes Stale.
	expiry time.Time
	// err says why there is no registry to follow, or is nil.
	err error
	// source is the connection that last made the copy current. It is nil if its registry has not stayed current.
	source *conn
}

// stateNow returns the state according to the clock. The replica's timer may be late after a pause of this
// process.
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
	// refs counts the open watches. The client's mu guards it.
	refs   int
	cancel context.CancelFunc
	done   chan struct{}
	expiry *time.Timer

	// membersWaited is the time that waitForMembers has counted. Only the goroutine of run uses it.
	membersWaited time.Duration

	mu monitor
	// view is written with mu held, and read without it.
	view     atomic.Pointer[view]
	trackers map[*Tracker]bool
	waiters  map[*failureWaiter]bool
}

func (c *Client) startReplica(group string) *replica {
	ctx, cancel := context.WithCancel(c.ctx)
	r := &replica{
		client:   c,
		group:    group,
		cancel:   cancel,
		done:     make(chan struct{}),
		trackers: map[*Tracker]bool{},
		waiters:  map[*failureWaiter]bool{},
	}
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
	hasNewState := v.state != old.state || v.state != old.stateNow()
	if v.snapshot != old.snapshot || hasNewState || v.err != old.err {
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

// run follows one registry after another until ctx ends.
func (r *replica) run(ctx context.Context) {
	var previous *conn
	var err error
	for failures := 0; ; failures++ {
		known := r.published()
		if errors.Is(err, errOutOfSync) {
			resync := *known
			resync.instance = 0
			resync.version = 0
			known = &resync
		}
		o := r.client.subscribe(ctx, known, previous)
		previous = o.conn
		err = o.failure()
		if err == nil {
			started := time.Now()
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
		if failures > 0 {
			sleep(ctx, resubscribeDelay(failures, err))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

func resubscribeDelay(failures int, err error) time.Duration {
	if errors.Is(err, ErrLimit) {
		// Each attempt downloads a group that is probably still too large.
		return backoff(failures, 500*time.Millisecond, 30*time.Second)
	}
	return backoff(failures, 10*time.Millisecond, 2*time.Second)
}

// report records why no registry can be followed.
func (r *replica) report(err error) {
	old := r.change(func(v *view) {
		v.err = err
		if isRefusal(err) || errors.Is(err, ErrLimit) {
			v.state = min(v.state, Stale)
			v.source = nil
		}
	})
	isSameKind := isRefusal(err) == isRefusal(old.err) && errors.Is(err, ErrLimit) == errors.Is(old.err, ErrLimit)
	if old.err == nil || !isSameKind {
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
	// pingSentAt is zero if no heartbeat is outstanding.
	var pingSentAt time.Time
	silentTicks := 0
	err := r.publish(s)
	for err == nil {
		select {
		case f := <-s.frames:
			silentTicks = 0
			if f.op == opPing {
				// This counts from the request, since the reply may have waited through a pause.
				s.confirmedAt = pingSentAt
				pingSentAt = time.Time{}
			}
			err = r.handle(s, f)
			if s.state == Current {
				stopProbing()
			}
		case <-ticks:
			// The last interval is left for the failover, so that the copy stays current.
			silentTicks++
			if silentTicks >= heartbeatsUntilStale-1 && len(s.frames) == 0 {
				err = errors.New("no reply to a heartbeat")
			} else if pingSentAt.IsZero() {
				pingSentAt = time.Now()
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

// handle processes a page or the reply to a heartbeat. An error ends the subscription.
func (r *replica) handle(s *subscription, f frame) error {
	before := s.state
	if f.op != opPing {
		if _, err := s.applyPage(f, r.published()); err != nil {
			return err
		}
	}
	switch {
	case s.base != nil:
		// More pages of this update will follow.
		return nil
	case s.state < before:
		// Its members are used only if no other registry is better. The copy stays current during that
		// search, as it does if a registry is silent.
		return fmt.Errorf("the registry has become %v", s.state)
	case f.op == opPing:
		hasWaitEnded := r.waitForMembers(s)
		if hasWaitEnded {
			return errors.New("the registry is alone, and lacks members")
		}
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

// publish shows the subscription's last update to the readers. If that update cannot be trusted yet, it keeps
// the previous copy and marks it as stale.
func (r *replica) publish(s *subscription) error {
	old := r.published()
	ttl := r.missingTTL(s)
	isStaleAndIncomplete := s.state == Stale && ttl > 0
	awaitsMembers := ttl > r.membersWaited
	if s.state == Unavailable || isStaleAndIncomplete || awaitsMembers {
		r.change(func(v *view) {
			v.state = min(v.state, Stale)
			v.err = s.notSynchronized()
			v.source = nil
		})
		return nil
	}
	if s.received.owners == nil {
		if err := s.received.prepare(old.owners); err != nil {
			return err
		}
	}
	expiry := s.confirmedAt.Add(r.client.options.StaleAfter)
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
		// Trackers may keep the old ring for a long time, but do not need its tables.
		old.owners.dropCache()
	}
	return nil
}
