// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"regfast/internal/balance"
	"regfast/internal/exclusive"
	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

// A Service describes this process as a member of a group. Group, ID and Addr are required.
type Service struct {
	Group string

	// ID determines which keys the member owns, so keep it across restarts. Of two processes with one
	// id, the newer one is listed once it has been healthy, and the other is its standby.
	ID string

	// Addr is the HOST:PORT at which clients reach the member. If HOST is empty or unspecified, as in
	// the address of a listener on all interfaces, this host's address toward the registries is used,
	// unless a TCP server listens at PORT only on another address.
	Addr string

	// Weight is 1 to MaxWeight. With 0 the registry chooses the placement's default, usually 1000.
	Weight int

	// Placement is the member's vote for the algorithm of its group. The registries have the default.
	Placement string

	// HashKey is the string that a placement other than v2 and crc32 hashes. The default is Addr.
	HashKey string

	// Meta is shown to clients. It has up to 256 pairs with 4096 bytes, without control characters.
	Meta map[string]string

	// TTL is how long the lease outlives its last renewal: 1 to 3600 whole seconds, by default 30.
	TTL time.Duration

	// CloseGrace is how long the lease outlives a crash of this process, in whole seconds up to TTL.
	CloseGrace time.Duration

	// StartUnhealthy keeps the member out of the ring until SetHealth(nil) is called.
	StartUnhealthy bool

	// SlowStart, up to an hour, is the time in which the weight rises from a tenth to its full value, while
	// the member is healthy and not drained. It starts again when the member becomes healthy again. The
	// member takes its full weight as soon as half of the others in its zone, or without any those in its
	// group, are newer than it. It needs the grant read, and is invalid with Handover, the weight 1, and the
	// placements ketama and ring_hash. SetWeight turns it off.
	SlowStart time.Duration

	// DrainDelay is how long Shutdown waits for clients to notice. The default is 2 seconds.
	DrainDelay time.Duration

	// Handover, if set, moves the member's entries along with its keys when members of the group start,
	// stop or change their weights. It needs the placement v2 or crc32, and the grant read.
	//
	// It is called concurrently, for each member that is about to get keys from this one. It sends the
	// entries that the transfer includes, and then an end mark, even if there were none. The receiver
	// then calls [Registration.HandoverReceived]. A transfer is repeated after an error, or if its keys
	// change. The function must return when ctx ends, and must not close the registration.
	Handover func(ctx context.Context, t *Transfer) error

	// Exclusive, if set, moves the entries so that no acknowledged write is lost, also when an operator moves
	// keys. It needs the placement v2 or crc32 and the grant read, and is invalid with Handover and SlowStart.
	Exclusive *Exclusive

	// HandoverTimeout limits one Handover, or with Exclusive the time without progress. The default is
	// 10 seconds. Give all members of a group the same one.
	HandoverTimeout time.Duration

	// Rebalance lets the member give keys away while it has more than its share of the group's load, and take
	// them back later: see [Registration.Served] and docs/reference/rebalancing.md. It needs the placement
	// v2, a Weight of at most 4000, and the grant read. Only Exclusive moves the entries of those keys.
	Rebalance bool

	// RebalanceHold is how long the member moves nothing after it has given or received load. It must last
	// as long as a key stays expensive after a move. The default is 30 times the LoadInterval.
	RebalanceHold time.Duration

	// LoadInterval, 10 ms to an hour, is how often the member measures its load. The default is 10 seconds.
	LoadInterval time.Duration
}

// check returns the first mistake in a service whose defaults have been filled in.
func (s *Service) check() error {
	return cmp.Or(
		checkName("Group", s.Group),
		checkName("ID", s.ID),
		checkName("Addr", s.Addr),
		checkName("Placement", cmp.Or(s.Placement, "v2")),
		checkName("HashKey", cmp.Or(s.HashKey, "none")),
		checkRange("Weight", s.Weight, 0, MaxWeight),
		checkRange("TTL", s.TTL, time.Second, time.Hour),
		checkRange("CloseGrace", s.CloseGrace, 0, s.TTL),
		checkRange("SlowStart", s.SlowStart, 0, time.Hour),
		s.checkSlowStart(cmp.Or(s.Placement, "v2")),
		s.checkRebalancing(),
		checkRange("DrainDelay", s.DrainDelay, 0, time.Hour),
		checkRange("HandoverTimeout", s.HandoverTimeout, 0, time.Hour),
		s.checkPort(),
		checkWholeSeconds("TTL", s.TTL),
		checkWholeSeconds("CloseGrace", s.CloseGrace),
		s.checkHandoverPlacement(),
		s.checkMeta(),
	)
}

func (s *Service) checkPort() error {
	_, port, err := net.SplitHostPort(s.Addr)
	if err != nil || !isPort(port) {
		return fmt.Errorf("%w: Addr %q: expected HOST:PORT, with a port of 1 to 65535", ErrInvalid, s.Addr)
	}
	return nil
}

func checkWholeSeconds(what string, value time.Duration) error {
	if value%time.Second != 0 {
		return fmt.Errorf("%w: %s %v: expected whole seconds", ErrInvalid, what, value)
	}
	return nil
}

func (s *Service) handsOver() bool { return s.Handover != nil || s.Exclusive != nil }

func (s *Service) checkHandoverPlacement() error {
	if s.handsOver() && s.Placement != "" && !ring.Supports(s.Placement) {
		return fmt.Errorf("%w: Placement %q: a handover needs v2 or crc32", ErrInvalid, s.Placement)
	}
	return nil
}

// checkMeta checks that the metadata is valid, and leaves room for the pairs that a handover adds later.
func (s *Service) checkMeta() error {
	pairs := len(s.Meta)
	size := 0
	if s.Handover != nil {
		pairs++
		size += len(nextWeightKey + "65535")
	}
	if s.Exclusive != nil {
		pairs += 2
		size += len(exclusiveKey+lifecycle.StatusJoining+problemKey) + exclusive.MaxProblemSize
	}
	for key, value := range s.Meta {
		if err := checkMetaPair(key, value); err != nil {
			return err
		}
		size += len(key) + len(value)
	}
	return cmp.Or(
		checkRange("the number of pairs in Meta", pairs, 0, maxMetaPairs),
		checkRange("the size of Meta", size, 0, maxMetaText),
	)
}

func checkMetaPair(key, value string) error {
	switch {
	case key == "":
		return fmt.Errorf("%w: Meta[%q]: expected a key that is not empty", ErrInvalid, key)
	case key == nextWeightKey:
		return fmt.Errorf("%w: Meta[%q]: the library reserves this key; choose another", ErrInvalid, key)
	case strings.Contains(key, "="):
		return fmt.Errorf("%w: Meta[%q]: expected a key without '='", ErrInvalid, key)
	case strings.ContainsFunc(key+value, isControl):
		return fmt.Errorf("%w: Meta[%q]: expected no control characters in the key or the value", ErrInvalid, key)
	}
	return nil
}

// A Registration keeps this process in a group by renewing a lease. It holds a connection to one
// registry, which therefore notices a crash at once, and fails over without moving a key.
type Registration struct {
	client   *Client
	service  Service
	instance uint64
	started  time.Time
	log      *slog.Logger
	// name is the member's MemberName.
	name string
	// ctx ends with the registration.
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	close  func() error

	// exclusive is nil without Service.Exclusive.
	exclusive *machineHost
	// addrDetector is nil if Service.Addr has a host.
	addrDetector *addrDetector
	// holder is the connection that holds the lease. Only renew uses it, and afterwards leave.
	holder *conn
	// weightLock serializes the calls of SetWeight. It is a channel, so that a context can end the wait for it.
	weightLock chan struct{}

	// watch and balance are created on first use, with mu held.
	watch   atomic.Pointer[Watch]
	balance atomic.Pointer[balance.Member]

	mu        monitor
	life      *lifecycle.Machine
	stepTimer *time.Timer
	// fields are what the member should publish now.
	fields fields
	// storedFields are what a registry has last stored.
	storedFields fields
	// attemptedFields are what the last finished renewal began with.
	attemptedFields fields
	sequence        uint64
	// leaseExpiry is zero until a registry has stored the lease.
	leaseExpiry time.Time
	// err says why the member is not registered, or is nil.
	err error
	// weightErr says why the registries refuse the weight. It is valid while life.IsRefused is true.
	weightErr error
	handover  handoverState
	// slowStart is nil without Service.SlowStart.
	slowStart *slowStart
	// hasRecovered is set when the member becomes healthy again, until updateAddr has seen that.
	hasRecovered bool
}

var lastInstance struct {
	sync.Mutex
	value uint64
}

// newInstance returns the instance number of a new lease. The numbers increase within a process, since a
// deleted instance cannot be used again.
func newInstance() uint64 {
	lastInstance.Lock()
	defer lastInstance.Unlock()
	lastInstance.value = max(lastInstance.value+1, uint64(time.Now().UnixMilli()))
	return lastInstance.value
}

// Register makes this process a member of a group. Listen at the service's address first. The
// registries need tokens or the option -allow-leases.
//
// Register does not wait: the registration keeps trying, and [Registration.Wait] reports the result.
// It fails only with [ErrInvalid] or [ErrClosed].
func (c *Client) Register(s Service) (*Registration, error) {
	s.Meta = maps.Clone(s.Meta)
	s.TTL = cmp.Or(s.TTL, 30*time.Second)
	s.DrainDelay = cmp.Or(s.DrainDelay, 2*time.Second)
	s.HandoverTimeout = cmp.Or(s.HandoverTimeout, 10*time.Second)
	s.LoadInterval = cmp.Or(s.LoadInterval, 10*time.Second)
	if err := s.checkExclusive(c.credentials); err != nil {
		return nil, err
	}
	if s.Exclusive != nil {
		s.Meta = s.Exclusive.withMeta(s.Meta)
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	r := &Registration{
		client:       c,
		service:      s,
		name:         MemberName(s.Group, s.ID),
		instance:     newInstance(),
		log:          c.options.Logger.With("group", s.Group, "id", s.ID),
		weightLock:   make(chan struct{}, 1),
		started:      time.Now(),
		life:         lifecycle.New(s.lifecycleOptions()),
		fields:       fields{addr: s.Addr},
		addrDetector: newAddrDetector(s.Addr),
		err:          errNotRegistered,
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosing {
		return nil, ErrClosed
	}
	if x := s.Exclusive; x != nil && x.Map != nil {
		wasClaimed := x.Map.encoded().isClaimed.Swap(true)
		if wasClaimed {
			return nil, fmt.Errorf("%w: Exclusive: Map has been registered before; create one for each registration", ErrInvalid)
		}
	}
	c.registrations[r] = true
	openRegistrations.Store(r, nil)
	r.ctx, r.cancel = context.WithCancel(c.ctx)
	r.close = sync.OnceValue(r.leave)
	r.stepTimer = time.AfterFunc(lifecycle.Never, r.step)
	r.report(r.start)
	return r, nil
}

// start starts the goroutines. The caller holds mu, so they wait for the first step.
func (r *Registration) start() {
	s := &r.service
	if s.Handover != nil {
		r.tasks.Go(r.followGroup)
	} else if s.Exclusive != nil {
		r.startExclusive()
	} else if s.SlowStart > 0 {
		r.slowStart = &slowStart{Registration: r}
		r.tasks.Go(r.slowStart.run)
	}
	r.tasks.Go(r.renew)
	if r.addrDetector != nil {
		r.tasks.Go(r.awaitServer)
	}
}

// Err returns nil while the member is registered, and otherwise the reason. After [ErrDeleted] and
// [ErrClosed] the registration has ended. After any other error, such as [ErrUnavailable],
// [ErrStandby], [ErrLeaseLost] or [ErrDenied], it keeps trying. While a quota refuses a new weight, the
// result is [ErrLimit], but the member stays registered with its previous weight.
func (r *Registration) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkExpiry()
	if r.err == nil && r.life.IsRefused() {
		return r.weightErr
	}
	return r.err
}

func (r *Registration) isRegistered() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkExpiry()
	return r.err == nil
}

// Changed returns a channel that is closed when the result of Err may have changed. Call it before
// Err, so that you miss no change.
func (r *Registration) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.changed()
}

// Wait waits until the member is registered with its latest weight and health. With handover it does
// not wait for the transfers, nor for a trial: see [Registration.Ready].
// It returns the error of Err if the registration has ended or the
// registries refuse it. If ctx ends, the result wraps both that error and the error of ctx.
func (r *Registration) Wait(ctx context.Context) error {
	return r.wait(ctx, func() bool {
		// A successor is a standby until its trial has passed, for which its server must be running.
		isOnTrial := r.fields.IsUnhealthy && r.life.IsHealthy()
		isStandbyOnTrial := isOnTrial && errors.Is(r.err, ErrStandby)
		isStored := r.err == nil || isStandbyOnTrial
		awaitsFirstWeight := r.life.IsStarting() && !r.fields.IsUnhealthy
		return isStored && r.storedFields == r.fields && !awaitsFirstWeight
	})
}

// wait calls isDone with mu held until it returns true. It fails if ctx or the registration ends, or if the
// registries refuse the latest fields.
func (r *Registration) wait(ctx context.Context, isDone func() bool) (err error) {
	ctxErr := r.mu.await(ctx, func() bool {
		r.checkExpiry()
		if r.isStored() && r.life.IsRefused() {
			err = r.weightErr
			return true
		}
		if isDone() {
			err = nil
			return true
		}
		err = cmp.Or(r.err, ErrUnavailable)
		if r.hasEnded() {
			return true
		}
		hasTried := r.attemptedFields == r.fields || r.life.Phase() == lifecycle.Reading
		isRejected := isRefusal(err) || errors.Is(err, ErrLimit)
		return hasTried && isRejected
	})
	if ctxErr != nil {
		return fmt.Errorf("%w: %w", err, ctxErr)
	}
	return err
}

// Addr returns the advertised address. A missing host is filled in with the first connection.
func (r *Registration) Addr() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fields.addr
}

// SetHealth reports the result of the service's own check, and returns at once. After an error the
// member leaves the ring, and clients see the error's text. With nil it gets the same keys back. Only
// changes are sent. If no member of a group is healthy, those that once were keep their keys.
func (r *Registration) SetHealth(err error) {
	var health lifecycle.Health
	if err != nil {
		health = lifecycle.Health{IsUnhealthy: true, Output: cleanText(err.Error())}
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		health.Failure = lifecycle.FailureTimeout
	}
	r.report(func() {
		if r.slowStart != nil && r.fields.IsUnhealthy != health.IsUnhealthy {
			r.slowStart.changeHealth(health.IsUnhealthy)
		}
		if r.fields.IsUnhealthy && !health.IsUnhealthy {
			r.hasRecovered = true
		}
		r.life.SetHealth(health)
	})
}

// SetWeight changes the weight to 0 to [MaxWeight], after a handover if that is on. With 0 the member
// drains: it stays listed, and owns no keys.
//
// It waits until a registry has stored the weight, for at most the client's timeout. If that fails,
// the registration keeps sending the new weight. After [ErrLimit] the member keeps its previous weight
// until its quota allows the new one. An incomplete handover is only logged.
//
// It fails with [ErrClosed] once Shutdown or Close has been called.
func (r *Registration) SetWeight(ctx context.Context, weight int) error {
	if err := cmp.Or(checkRange("the weight", weight, 0, MaxWeight), ctx.Err()); err != nil {
		return err
	}
	select {
	case r.weightLock <- struct{}{}:
		defer func() { <-r.weightLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := r.requestWeight(weight, true); err != nil {
		return err
	}
	isTaken := func() bool { return r.life.Phase() != lifecycle.Announcing || r.life.IsRefused() }
	if err := r.mu.await(ctx, isTaken); err != nil {
		// The end of ctx ends the handover, so the member takes its weight at once.
		requestErr := r.requestWeight(weight, false)
		return cmp.Or(requestErr, err)
	}
	return r.awaitStoredWeight(ctx, weight)
}

// awaitStoredWeight waits until a registry has stored a weight, for at most the client's timeout.
func (r *Registration) awaitStoredWeight(ctx context.Context, weight int) error {
	ctx, cancel := context.WithTimeout(ctx, r.client.options.Timeout)
	defer cancel()
	var closed error
	err := r.wait(ctx, func() bool {
		if r.life.Phase() >= lifecycle.Leaving {
			closed = r.whyClosed()
			return true
		}
		return r.isStored() && r.storedFields.Weights == lifecycle.Weights{Weight: weight, NextWeight: lifecycle.None}
	})
	return cmp.Or(closed, err)
}

// requestWeight passes a new weight to the lifecycle. With mayAnnounce, a handover may precede the change.
func (r *Registration) requestWeight(weight int, mayAnnounce bool) (err error) {
	r.report(func() {
		err = r.life.SetWeight(weight, mayAnnounce)
		if err != nil {
			err = r.whyClosed()
		}
	})
	return err
}

// whyClosed explains why the member accepts no weight. The caller holds mu.
func (r *Registration) whyClosed() error {
	if r.hasEnded() {
		return r.err
	}
	return fmt.Errorf("%w: the member is leaving its group; register again to rejoin", ErrClosed)
}

// Shutdown leaves the group without losing requests: it hands over, sets the weight to 0, waits for
// the DrainDelay, and calls Close. Keep serving until it returns. If ctx ends, it skips to Close.
// It also waits after a lost lease, because clients' copies may still list the member.
//
// With [Exclusive] it also waits until the member has handed over all keys. It gives up when transfers
// have stalled or kept failing for three times the HandoverTimeout. It fails with [ErrStateLost] if keys were lost, unless
// the whole group has ended. In both cases, [Map.Remaining] then yields the values that nobody has taken.
func (r *Registration) Shutdown(ctx context.Context) error {
	r.beginToLeave()
	var leaseErr error
	ctxErr := r.mu.await(ctx, func() bool {
		leaseErr = cmp.Or(r.err, ErrUnavailable)
		return r.life.Phase() == lifecycle.Left
	})
	closeErr := r.Close()
	switch {
	case errors.Is(closeErr, ErrStateLost) && r.outcome() == lifecycle.Crashed:
		return fmt.Errorf("%w: %w", closeErr, cmp.Or(ctxErr, context.DeadlineExceeded))
	case r.outcome() == lifecycle.Unconfirmed:
		return cmp.Or(closeErr, ctxErr, fmt.Errorf("%w: no registry has confirmed the drain in time", leaseErr))
	}
	return cmp.Or(closeErr, ctxErr)
}

// HandOver is the first part of Shutdown. When it has finished, an exclusive member admits no more requests but
// is still listed, so that no other member starts the keys that nobody has taken. Use it to end the work on those
// keys first, and then call Shutdown. It fails with [ErrStateLost] as Shutdown does. If ctx ends, it returns
// that error, and the handover goes on.
func (r *Registration) HandOver(ctx context.Context) error {
	r.beginToLeave()
	err := r.mu.await(ctx, func() bool { return r.life.Phase() == lifecycle.Left })
	if err != nil || r.exclusive == nil {
		return err
	}
	return r.exclusive.loss()
}

func (r *Registration) beginToLeave() {
	r.report(func() { r.life.Leave(r.service.DrainDelay, r.client.options.Timeout) })
}

func (r *Registration) outcome() lifecycle.Outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.life.Outcome()
}

// Close leaves the group at once. It fails if no registry has stored that within the client's timeout.
// The registration has ended in any case, and its lease then expires. An exclusive member that still
// holds keys is listed as crashed, and Close fails with [ErrStateLost] unless the whole group has ended.
func (r *Registration) Close() error {
	defer r.client.logQueue.Flush()
	return r.close()
}

// Watch returns a watch of the member's own group, which the registration closes. The first call
// starts it. A token needs the grant read for it, and so for Ownership and Track.
func (r *Registration) Watch() (*Watch, error) {
	if w := r.watch.Load(); w != nil {
		return w, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasEnded() {
		return nil, r.err
	}
	if r.watch.Load() == nil {
		w, err := r.client.Watch(r.service.Group)
		if err != nil {
			return nil, err
		}
		r.watch.Store(w)
	}
	return r.watch.Load(), nil
}

// Ownership is like [Watch.Ownership] for this member. The keys of a process that has the same id at
// another address are not its own. With [Exclusive], Mine says whether it holds the key, whoever the owner
// is; use Acquire to keep it that way during a request.
func (r *Registration) Ownership(ctx context.Context, key string) (Ownership, error) {
	w, err := r.Watch()
	if err != nil {
		return Ownership{}, err
	}
	o, err := w.Ownership(ctx, r.service.ID, key)
	o.Mine = o.Mine && o.Addr == r.Addr()
	if r.exclusive != nil && err == nil {
		o.Mine = r.exclusive.serves(key)
	}
	return o, err
}

// Member returns this member as the copy in Watch lists it. It is nil if the copy lacks the member, or
// has another process under its id.
func (r *Registration) Member() *Member {
	w, err := r.Watch()
	if err != nil {
		return nil
	}
	m := cmp.Or(w.Snapshot(), &Snapshot{}).Member(r.service.ID)
	if m == nil || m.Addr != r.Addr() {
		return nil
	}
	return m
}

// Track is like [Watch.Track] for this member. It loses all keys when another process takes its id.
// With [Exclusive] it still follows the ring, which is ahead of the entries: leave their deletion to Drop.
func (r *Registration) Track() (*Tracker, error) {
	w, err := r.Watch()
	if err != nil {
		return nil, err
	}
	return w.track(r.service.ID, r.isSelf), nil
}

func (r *Registration) isSelf(m *Member) bool {
	return m.ID == r.service.ID && m.Instance == r.instance
}
