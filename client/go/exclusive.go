// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"regfast/internal/exclusive"
	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

const (
	exclusiveKey    = "exclusive-handover"
	maxStepInterval = time.Second // a copy stops being current without an event
	minSecretSize   = 16
)

// Exclusive configures the exclusive handover of docs/reference/exclusive-handover.md. A member then serves
// only the keys that it holds, and sends their entries to the next owner when the ring changes. Unless a
// member fails or the HandoverTimeout passes, at most one member holds a key, with all its writes.
//
// Serve requests through [Middleware], the interceptors of regfastgrpc, or [Registration.Acquire].
// Pack, Install and Drop are required. Install, Drop and Reset are called one at a time, while requests for
// other keys go on. None of the functions may close the registration.
type Exclusive struct {
	// Pack calls add for each entry of the keys, and returns its first error. A key may have many entries,
	// each with a value of up to 16 MiB. add does not keep the value. It blocks while the receiver is behind,
	// so hold no lock during it that requests or the other functions need. Calls of Pack may be concurrent.
	Pack func(keys Keys, add func(key string, value []byte) error) error

	// Install stores an entry, and may keep the value. The old entries of its key have been dropped, and
	// the new ones arrive in the order of Pack. After an error the transfer is repeated.
	Install func(key string, value []byte) error

	// Drop deletes the entries of the keys, for which no request is running.
	Drop func(keys Keys)

	// Reset learns that keys start without entries, before their first request. The reason is "new_group",
	// "crash", "timeout", "conflict", "not_exclusive" or "placement". It may store entries from elsewhere.
	Reset func(keys Keys, reason string)

	// Secret, of at least 16 bytes, proves that a transfer comes from a member of the group. It may be
	// empty only if the client has neither a token nor TLS.
	Secret string

	// SecondSecret is accepted too, so that the secret can be changed by rolling restarts.
	SecondSecret string

	// TLS, if set, makes the member send its transfers by HTTPS. The default ServerName is the group.
	TLS *tls.Config

	// Send replaces HTTP as the transport; regfastgrpc.Sender returns one for gRPC. It passes a message to
	// [Registration.Receive] of the member at addr, and returns that reply. It must return when ctx ends.
	Send func(ctx context.Context, group, addr string, message io.Reader) (reply string, err error)

	// FirstCopy shortens the pause of keys with large entries. Before this member joins, leaves or changes
	// its weight, the entries are copied while they are being served. The transfer then has only the keys
	// that have had requests since. Entries must change only during admitted requests.
	FirstCopy bool
}

// Keys is a set of keys, whether or not they have entries.
type Keys struct{ keys exclusive.Keys }

// Includes reports whether a key is in the set.
func (k Keys) Includes(key string) bool { return k.keys.Has(positionOf(k.keys.Placement, key)) }

// IsExclusive reports whether the member has been registered with [Exclusive].
func (r *Registration) IsExclusive() bool { return r.exclusive != nil }

// HandoverStats has the counters of an exclusive member.
type HandoverStats struct {
	Sent     uint64 // transfers that their receivers have installed
	Received uint64 // transfers that this member has installed
	Failed   uint64 // times that it has given up keys without an acknowledged transfer
	Resets   uint64 // times that keys have started without entries, other than in a new group
	Refused  uint64 // messages that it has refused as malformed, or for a wrong secret
}

// HandoverStats returns the counters, which are 0 without [Exclusive].
func (r *Registration) HandoverStats() HandoverStats {
	e := r.exclusive
	if e == nil {
		return HandoverStats{}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stats
}

func (s *Service) checkExclusive(c *credentials) error {
	var problem string
	isShort := func(secret string) bool { return secret != "" && len(secret) < minSecretSize }
	switch x := s.Exclusive; {
	case x == nil:
		return nil
	case s.Handover != nil:
		problem = "choose either it or Handover"
	case x.Pack == nil || x.Install == nil || x.Drop == nil:
		problem = "Pack, Install and Drop are required"
	case isShort(x.Secret) || isShort(x.SecondSecret):
		problem = fmt.Sprintf("a secret needs at least %d bytes", minSecretSize)
	case x.Secret == "" && (c.caFile != "" || c.currentToken() != ""):
		problem = "Secret is empty, but the cluster is secured; give all members of the group the same random string"
	case x.TLS != nil && x.Send != nil:
		problem = "TLS has no effect with Send; configure it there"
	case s.Meta[exclusiveKey] != "":
		problem = fmt.Sprintf("Meta[%q] is set by the library; remove it", exclusiveKey)
	default:
		return nil
	}
	return fmt.Errorf("%w: Exclusive: %s", ErrInvalid, problem)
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
	calling      sync.Mutex // is held during Install, Drop and Reset, and precedes mu

	mu        monitor // follows the registration's mu
	machine   *exclusive.Machine
	group     lifecycle.Group // of the copy that the machine knows
	loss      string          // the warning about keys with which the member has left
	messages  map[*exclusive.Message]context.CancelFunc
	stats     HandoverStats
	refusedAt time.Time // of the last log line about that
}

func (r *Registration) startExclusive() {
	s := &r.service
	e := &exclusiveMember{options: *s.Exclusive, registration: r, log: r.log, limit: s.HandoverTimeout}
	e.steps, e.grace, e.requests = make(chan struct{}, 1), e.limit/10, map[*admitted]bool{}
	e.state.Store(&gateState{})
	e.machine = exclusive.New(e, s.Group, exclusive.Name{ID: s.ID, Instance: r.instance}, e.limit)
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
	var views viewConverter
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
		e.mu.update(func() {
			e.group = group
			if v.snapshot != nil {
				view.IsCurrent = v.stateNow() == Current
				e.machine.Observe(view)
			} else if group.IsUnknown {
				e.machine.ExpectReturns()
			}
			now := e.now()
			timer.Reset(min(e.machine.Step(now)-now, maxStepInterval))
		})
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
	transfers := e.machine.Transfers(life.Fields().NextWeight != lifecycle.None)
	if due = life.Step(now, e.group, transfers); life.Phase() != lifecycle.Left {
		return due
	}
	if life.Outcome() == lifecycle.Crashed {
		e.stats.Failed++
		e.loss = "regfast: the member leaves before its handover has ended, so its keys will be reset"
	} else if transfers.Status != exclusive.StatusEmpty {
		e.loss = "regfast: no other member is in the ring, so the state of this member's keys is lost"
	}
	e.machine.Leave()
	e.mu.broadcast()
	return due
}

func (e *exclusiveMember) isSettled() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.machine.IsSettled()
}

// close follows the last step of the lifecycle.
func (e *exclusiveMember) close() {
	if e.loss != "" {
		e.log.Warn(e.loss)
	}
	e.cancel()
	e.tasks.Wait()
	if e.http != nil {
		e.http.CloseIdleConnections()
	}
}

// Clear and Gave are part of [exclusive.Host].

func (e *exclusiveMember) Clear(c *exclusive.Cleanup) {
	if c.Reason != "" {
		level := slog.LevelWarn
		if c.Reason == exclusive.NewGroup {
			level = slog.LevelInfo
		} else {
			e.stats.Resets++
		}
		e.log.Log(e.ctx, level, "regfast: keys start without their state", "reason", c.Reason, "share", c.Ranges.Share())
	}
	e.tasks.Go(func() {
		e.calling.Lock()
		defer e.calling.Unlock()
		e.options.Drop(Keys{c.Keys})
		if c.Reason != "" && e.options.Reset != nil {
			e.options.Reset(Keys{c.Keys}, string(c.Reason))
		}
		e.report(func() { e.machine.Cleared(c) })
	})
}

func (e *exclusiveMember) Gave(receiver exclusive.Member, keys exclusive.Set, problem string) {
	log := e.log.With("receiver", receiver.ID, "addr", receiver.Addr, "share", keys.Share())
	switch {
	case len(keys) == 0:
	case problem == "":
		e.stats.Sent++
		log.Info("regfast: keys have been handed over")
	default:
		e.stats.Failed++
		log.Warn("regfast: a transfer has failed, so its keys may be reset", "reason", problem)
	}
}

// A viewConverter turns snapshots into the machine's views, and keeps the rings that have not changed.
type viewConverter struct {
	snapshot     *Snapshot
	owners, next *owners
	view         exclusive.View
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
	next, err := s.nextOwners()
	if err != nil || next == s.owners {
		c.next, c.view.Next = nil, nil
	} else if c.next == nil || !slices.EqualFunc(next.members, c.next.members, isSameOwner) || next.placement != c.next.placement {
		c.next, c.view.Next = next, convertRing(next)
	}
	return c.view
}

func convertMembers(members []*Member) []exclusive.Member {
	converted := make([]exclusive.Member, len(members))
	for i, m := range members {
		progress, isExclusive := m.Meta[exclusiveKey]
		converted[i] = exclusive.Member{
			Name: exclusive.Name{ID: m.ID, Instance: m.Instance}, Addr: m.Addr, State: exclusive.Running,
			IsExclusive: isExclusive, IsJoining: progress == lifecycle.StatusJoining, IsHealthy: m.Healthy,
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
	converted := &exclusive.Ring{Members: convertMembers(o.members)}
	converted.Lasts, converted.Owners = o.ring.Table()
	if o.placement == "crc32" {
		converted.Placement = exclusive.CRC32
	}
	return converted
}
