// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"regfast/internal/exclusive"
	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

const (
	exclusiveKey = "exclusive-handover"
	versionKey   = "exclusive-version"
	secretKey    = "exclusive-secret"
	problemKey   = "exclusive-problem"

	warningInterval = 10 * time.Second // between two warnings of one kind
	maxStepInterval = time.Second      // a copy stops being current without an event
	moveLogDelay    = time.Second      // in which the transfers with one member share a line of the log
	minSecretSize   = 16
	maxSecretSize   = 1024
)

// Exclusive configures the exclusive handover of docs/reference/exclusive-handover.md. A member then serves
// only the keys that it holds, and sends their entries to the next owner when the ring changes. It deletes
// them only when that member has taken them. docs/guarantees.md lists the ways in which state can be lost.
//
// Keep the entries in a Map, or supply Pack, Install and Drop. A member that only uses [Registration.Run] needs neither.
//
// Serve requests through [Middleware], the interceptors of regfastgrpc, or [Registration.Acquire].
// Install, Drop, Reset and Conflict are called one at a time, while requests for other keys go on. None of
// the functions may close the registration. After a panic in one, its keys wait until a repetition succeeds.
type Exclusive struct {
	// Map, from [NewMap], has the member's entries. It replaces Pack, Install and Drop, and implies Batches.
	// Reset and Conflict must not use it, because their keys are not served until they have returned.
	Map AnyMap

	// Pack calls add for each entry of the keys, and returns its first error. It must not delete them. A key
	// may have many entries, each with a value of up to 16 MiB; a key with a larger one stays at this member.
	// add does not keep the value. It blocks while the receiver is behind, so hold no lock during it that
	// requests or the other functions need. Calls of Pack may be concurrent. A transfer starts again if Pack
	// adds nothing for the HandoverTimeout. Read the entries under their lock: requests for the keys go on
	// during a trial, and resume when a transfer is aborted.
	//
	// Omit Pack if the member has no entries to move, as when it caches a database.
	Pack func(keys Keys, add func(key string, value []byte) error) error

	// Install stores an entry, and may keep the value. The old entries of its key have been dropped, and
	// the new ones arrive in the order of Pack. After an error the key stays with its sender, which tries
	// again. A new member installs and drops a few entries as a trial. It is required with Pack.
	Install func(key string, value []byte) error

	// Drop deletes the entries of the keys, for which no request is running. It is required with Install.
	Drop func(keys Keys)

	// Reset learns that keys start without entries, before their first request. The reason is "new_group",
	// "crash", "timeout", "conflict", "not_exclusive" or "placement". It may store entries from elsewhere.
	Reset func(keys Keys, reason string)

	// Conflict learns that the entries of keys may lack acknowledged writes, because another member may have
	// served them too. The entries are kept, and the reason is "conflict". It is required with Reset if the
	// member has a Map or Pack. Any other member gets Drop first, and then Reset if Conflict is nil.
	Conflict func(keys Keys, reason string)

	// Secret, of 16 to 1024 bytes, proves that a transfer comes from a member of the group. It may be
	// empty only if the client has neither a token nor TLS.
	Secret string

	// SecondSecret is accepted too, so that the secret can be changed by rolling restarts.
	SecondSecret string

	// TLS, if set, makes the member send its transfers by HTTPS. The default ServerName is the group.
	TLS *tls.Config

	// Send replaces HTTP as the transport; regfastgrpc.Sender returns one for gRPC. It passes a message to
	// [Registration.Receive] of the member at addr, and returns that reply. It must return when ctx ends.
	// Calls are concurrent, also for one address. It should not limit the total time of a message.
	Send func(ctx context.Context, group, addr string, message io.Reader) (reply string, err error)

	// Batches moves the keys in many small transfers, first those for which requests wait, so that their pause
	// does not grow with the number of entries. Pack and Drop are called for each batch, so set it only if they
	// find their entries without a full scan: see [Keys.Ranges].
	Batches bool
}

// IsExclusive reports whether the member has been registered with [Exclusive].
func (r *Registration) IsExclusive() bool { return r.exclusive != nil }

// Ready returns nil once an exclusive member has founded its group or has received its keys, and from then
// on until it has left, also while no registry is reachable. Otherwise the error wraps [ErrNotReady], and says
// why. Use it for a readiness probe, so that a broken deployment stops. Never pass it to SetHealth, because an
// unhealthy member gets no keys. Without [Exclusive] it fails with [ErrInvalid].
func (r *Registration) Ready() error {
	e := r.exclusive
	if e == nil {
		return fmt.Errorf("%w: Ready needs a member with Exclusive; use Err", ErrInvalid)
	}
	leaseErr := r.Err()
	e.mu.Lock()
	defer e.mu.Unlock()
	switch err := e.machine.Ready(); {
	case err == nil:
		return nil
	case leaseErr != nil:
		return fmt.Errorf("%w: %w (%w)", ErrNotReady, err, leaseErr)
	default:
		return fmt.Errorf("%w: %w", ErrNotReady, err)
	}
}

// HandoverStats has the counters of an exclusive member.
type HandoverStats struct {
	Sent     uint64 // transfers that their receivers have installed
	Received uint64 // transfers that this member has installed
	Failed   uint64 // times that it has lost state, by dropping keys that nobody had taken
	Resets   uint64 // times that keys have started without entries, other than in a new group
	Refused  uint64 // messages that it has refused as malformed, or for a wrong secret

	Conflicts      uint64 // times that it has reported entries that may lack writes
	MessagesFailed uint64 // messages that could not be sent, authenticated or installed; they are repeated
}

// HandoverStats returns the counters, which are 0 without [Exclusive].
func (r *Registration) HandoverStats() HandoverStats {
	e := r.exclusive
	if e == nil {
		return HandoverStats{}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return HandoverStats(e.machine.Stats())
}

func (s *Service) checkExclusive(c *credentials) error {
	var problem string
	isShort := func(secret string) bool { return secret != "" && len(secret) < minSecretSize }
	reserved := []string{exclusiveKey, versionKey, secretKey, problemKey}
	used := slices.IndexFunc(reserved, func(key string) bool { return s.Meta[key] != "" })
	switch x := s.Exclusive; {
	case x == nil:
		return nil
	case s.Handover != nil:
		problem = "choose either it or Handover"
	case x.Map != nil && x.Map.encoded() == nil:
		problem = "Map must come from NewMap, with an encoder and a decoder"
	case x.Map != nil && (x.Pack != nil || x.Install != nil || x.Drop != nil):
		problem = "Map replaces Pack, Install and Drop; remove them"
	case x.Pack != nil && x.Install == nil || x.Install != nil && x.Drop == nil:
		problem = "Install and Drop are required with Pack, and Drop is required with Install"
	case x.Reset != nil && x.Conflict == nil && (x.Map != nil || x.Pack != nil):
		problem = "Reset needs Conflict, which learns of entries that may lack writes; set both"
	case isShort(x.Secret) || isShort(x.SecondSecret):
		problem = fmt.Sprintf("a secret needs at least %d bytes", minSecretSize)
	case len(x.Secret) > maxSecretSize:
		problem = fmt.Sprintf("Secret has %d bytes; use at most %d", len(x.Secret), maxSecretSize)
	case len(x.SecondSecret) > maxSecretSize:
		problem = fmt.Sprintf("SecondSecret has %d bytes; use at most %d", len(x.SecondSecret), maxSecretSize)
	case x.Secret == "" && (c.caFile != "" || c.currentToken() != ""):
		problem = "Secret is empty, but the cluster is secured; give all members of the group the same random string"
	case x.TLS != nil && x.Send != nil:
		problem = "TLS has no effect with Send; configure it there"
	case used >= 0:
		problem = fmt.Sprintf("Meta[%q] is set by the library; remove it", reserved[used])
	default:
		return nil
	}
	return fmt.Errorf("%w: Exclusive: %s", ErrInvalid, problem)
}

// withMeta returns the application's metadata, and those pairs of the library that never change.
func (x *Exclusive) withMeta(given map[string]string) map[string]string {
	meta := map[string]string{}
	maps.Copy(meta, given)
	meta[versionKey] = "2"
	if x.Secret == "" {
		meta[secretKey] = "none"
	}
	return meta
}

// An exclusiveMember connects the machine to the watch, the lease, the network and the application.
type exclusiveMember struct {
	gate
	options      Exclusive
	registration *Registration
	log          *slog.Logger
	limit        time.Duration
	http         *http.Transport
	ctx          context.Context // outlives a deletion of the member, so that it still hands over
	cancel       context.CancelFunc
	tasks        sync.WaitGroup
	calling      sync.Mutex // is held during Install, Drop, Reset and Conflict, and precedes mu
	unproven     budget
	hasLeft      atomic.Bool

	mu       monitor // follows the registration's mu
	machine  *exclusive.Machine
	group    lifecycle.Group // of the copy that the machine knows
	hasLost  bool            // state, by the time that it has left
	messages map[*exclusive.Message]context.CancelFunc
	waiting  map[*admitted]bool // the requests that wait for their keys
	warnedAt map[string]time.Time
	unlogged map[move]float64 // the share of all keys
}

// A move has the transfers to one member, or those from it.
type move struct {
	event exclusive.Event
	peer  exclusive.Name
}

func (r *Registration) startExclusive() {
	s := &r.service
	e := &exclusiveMember{options: *s.Exclusive, registration: r, log: r.log, limit: s.HandoverTimeout}
	e.steps, e.grace, e.requests = make(chan struct{}, 1), e.limit/10, map[*admitted]bool{}
	e.state.Store(&gateState{served: newIndex(nil), tracked: newIndex(nil)})
	e.idleTasks, e.unlogged = map[chan struct{}]string{}, map[move]float64{}
	if m := e.options.Map; m != nil {
		m.encoded().attach(e)
		defer m.encoded().member.Store(e) // when the member is complete
	}
	options := exclusive.Options{
		Group: s.Group, Self: exclusive.Name{ID: s.ID, Instance: r.instance}, Timeout: e.limit, FirstNonce: rand.Uint64(),
		IsStateless: e.options.Pack == nil,
	}
	if e.options.Batches {
		options.BatchBudget = exclusive.BatchBudget
	}
	e.machine = exclusive.New(e, options)
	e.used, e.waiting, e.warnedAt = map[uint64]bool{}, map[*admitted]bool{}, map[string]time.Time{}
	e.messages = map[*exclusive.Message]context.CancelFunc{}
	e.ctx, e.cancel = context.WithCancel(r.client.ctx)
	if e.options.Send == nil {
		e.useHTTP(s.Group)
	}
	r.exclusive = e
	e.tasks.Go(e.run)
}

func (e *exclusiveMember) now() time.Duration { return e.registration.now() }

// report passes an event to the machine, and has run take the next step.
func (e *exclusiveMember) report(event func()) {
	e.mu.update(event)
	e.wake()
}

// run follows the watch, and takes the machine's steps.
func (e *exclusiveMember) run() {
	w, err := e.registration.Watch()
	if err != nil {
		return // the registration is being closed
	}
	if e.options.Secret == "" {
		e.log.Warn("regfast: the exclusive handover has no secret, so whoever reaches this member can read and replace its state; set Exclusive.Secret")
	}
	var views viewConverter
	var problem, logged exclusive.Problem
	var group lifecycle.Group
	timer := time.NewTimer(0)
	defer timer.Stop()
	for e.ctx.Err() == nil {
		changed, v := w.Changed(), w.view()
		if v.snapshot != nil && v.snapshot != views.snapshot {
			group = e.registration.describeGroup(v.snapshot)
		}
		group.IsUnknown = v.snapshot == nil && errors.Is(v.err, errNotSynchronized)
		group.IsUnusable = isRefusal(v.err)
		view := views.convert(v.snapshot, e.log)
		if addr := e.registration.Addr(); newGuess(addr) == nil {
			view.OwnAddr = addr
		}
		e.mu.update(func() {
			e.group = group
			if v.snapshot != nil {
				view.IsCurrent = v.stateNow() == Current
				e.machine.Observe(e.now(), view)
			} else if group.IsUnknown {
				e.machine.ExpectReturns()
			}
			now := e.now()
			timer.Reset(min(e.machine.Step(now)-now, maxStepInterval))
			problem = e.machine.Problem()
		})
		if problem != logged && problem.Cause != "" {
			e.log.Warn("regfast: the exclusive handover has a problem", "problem", problem.String())
		}
		logged = problem
		if group.IsUnusable {
			e.registration.reportUnreadable(fmt.Errorf("the exclusive handover must read the group: %w", v.err))
		}
		e.registration.step()
		select {
		case <-changed:
		case <-e.steps:
		case <-timer.C:
		case <-e.ctx.Done():
		}
	}
}

// stepLifecycle holds mu during the step, so that a member that leaves accepts no other offer. The caller
// holds the registration's mu.
func (e *exclusiveMember) stepLifecycle(now time.Duration) (due time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	life := e.registration.life
	transfers := e.machine.Transfers()
	if due = life.Step(now, e.group, transfers); life.Phase() != lifecycle.Left {
		if e.machine.Follow(now, life.IsHealthy(), life.Phase() == lifecycle.Leaving) {
			e.wake()
		}
		return due
	}
	e.hasLeft.Store(true)
	e.hasLost = e.machine.Leave()
	e.mu.broadcast()
	return due
}

func (e *exclusiveMember) isSettled() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.machine.IsSettled()
}

// close follows the last step of the lifecycle.
func (e *exclusiveMember) close() error {
	e.cancel()
	e.tasks.Wait()
	if e.http != nil {
		e.http.CloseIdleConnections()
	}
	if !e.hasLost {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	reason := cmp.Or(e.machine.LastProblem().String(), "call Shutdown, and give it enough time")
	return fmt.Errorf("%w: the member has left without handing over all keys; %s", ErrStateLost, reason)
}

// warnRarely logs a message at most once in the warningInterval. The caller does not hold mu.
func (e *exclusiveMember) warnRarely(message string, args ...any) {
	e.mu.Lock()
	isDue := time.Since(e.warnedAt[message]) >= warningInterval
	if isDue {
		e.warnedAt[message] = time.Now()
	}
	e.mu.Unlock()
	if isDue {
		e.log.Warn(message, args...)
	}
}

// guarded turns a panic of the application into an error, because the end of the process would lose all keys.
func guarded(call func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
	}()
	return call()
}

// Clear, Log and Clock are part of [exclusive.Host].

func (e *exclusiveMember) Clear(c *exclusive.Cleanup) {
	e.tasks.Go(func() {
		switch share := c.Ranges.Share(); c.Reason {
		case "":
		case exclusive.NewGroup:
			e.log.Info("regfast: keys start without their state", "reason", c.Reason, "share", share)
		case exclusive.Conflict:
			e.log.Warn("regfast: keys may lack writes, because another member may have served them too", "share", share)
		default:
			e.log.Warn("regfast: keys start without their state", "reason", c.Reason, "share", share)
		}
		for err := e.clean(c); err != nil; err = e.clean(c) {
			e.warnRarely("regfast: Drop, Reset or Conflict has failed, so its keys wait", "error", err)
			if !sleep(e.ctx, maxStepInterval) {
				return
			}
		}
		e.report(func() { e.machine.Cleared(c) })
	})
}

func (e *exclusiveMember) clean(c *exclusive.Cleanup) error {
	x, keys := &e.options, Keys{keys: c.Keys}
	isConflict := c.Reason == exclusive.Conflict
	notify := x.Reset
	if isConflict && x.Conflict != nil {
		notify = x.Conflict
	}
	// A conflict drops only the entries of a cache, which are never the only copy.
	mustDrop := !isConflict || x.Pack == nil
	e.calling.Lock()
	defer e.calling.Unlock()
	return guarded(func() error {
		if mustDrop && x.Drop != nil {
			x.Drop(keys)
		}
		if c.Reason != "" && notify != nil {
			notify(keys, string(c.Reason))
		}
		return nil
	})
}

func (e *exclusiveMember) Log(event exclusive.Event, peer exclusive.Member, keys exclusive.Set) {
	// The logger belongs to the application, so it is not called with mu held.
	if event != exclusive.Sent && event != exclusive.Received {
		e.tasks.Go(func() { e.logEvent(slog.LevelWarn, event, peer, keys.Share()) })
		return
	}
	m := move{event, peer.Name}
	_, isScheduled := e.unlogged[m]
	e.unlogged[m] += keys.Share()
	if isScheduled {
		return
	}
	e.tasks.Go(func() {
		sleep(e.ctx, moveLogDelay)
		e.mu.Lock()
		share := e.unlogged[m]
		delete(e.unlogged, m)
		e.mu.Unlock()
		e.logEvent(slog.LevelInfo, event, peer, share)
	})
}

func (e *exclusiveMember) logEvent(level slog.Level, event exclusive.Event, peer exclusive.Member, share float64) {
	args := []any{"share", share}
	if peer.ID != "" {
		args = append(args, "peer", peer.ID, "addr", peer.Addr)
	}
	e.log.Log(e.ctx, level, "regfast: "+string(event), args...)
}

func (e *exclusiveMember) Clock() uint64 { return uint64(max(time.Now().UnixMicro(), 0)) }

// A viewConverter turns snapshots into the machine's views, and keeps a ring that has not changed.
type viewConverter struct {
	snapshot *Snapshot
	owners   *owners
	view     exclusive.View
}

func (c *viewConverter) convert(s *Snapshot, log *slog.Logger) exclusive.View {
	if s == nil || s == c.snapshot {
		return c.view
	}
	if !ring.Supports(s.Placement) && (c.snapshot == nil || c.snapshot.Placement != s.Placement) {
		log.Warn("regfast: the exclusive handover moves no keys, because it needs the placement v2 or crc32", "placement", s.Placement)
	}
	c.snapshot, c.view.Members = s, convertMembers(s.Members)
	if s.owners != c.owners {
		c.owners, c.view.Ring = s.owners, convertRing(s.owners)
	}
	return c.view
}

func convertMembers(members []*Member) []exclusive.Member {
	converted := make([]exclusive.Member, len(members))
	for i, m := range members {
		progress, isExclusive := m.Meta[exclusiveKey]
		converted[i] = exclusive.Member{
			Name: exclusive.Name{ID: m.ID, Instance: m.Instance}, Addr: m.Addr, State: exclusive.Running,
			IsJoining: progress == lifecycle.StatusJoining, IsHealthy: m.Healthy,
		}
		if isExclusive && m.Meta[versionKey] != "" {
			converted[i].Version = exclusive.Version2
		} else if isExclusive {
			converted[i].Version = exclusive.Version1
		}
		switch m.State {
		case "left":
			converted[i].State = exclusive.Left
		case "failed":
			converted[i].State = exclusive.Failed
		}
	}
	return converted
}

func convertRing(o *owners) *exclusive.Ring {
	if o.ring == nil {
		return nil
	}
	converted := &exclusive.Ring{Placement: placementOf(o.placement), Members: convertMembers(o.members)}
	converted.Lasts, converted.Owners = o.ring.Table()
	return converted
}
