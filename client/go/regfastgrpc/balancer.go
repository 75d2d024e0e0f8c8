// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/base"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"regfast"
)

func init() { balancer.Register(balancerBuilder{}) }

type balancerBuilder struct{}

func (balancerBuilder) Name() string { return Name }

func (balancerBuilder) Build(cc balancer.ClientConn, options balancer.BuildOptions) balancer.Balancer {
	return &ownerBalancer{cc: cc, options: options}
}

// An ownerBalancer has a backend for each member in the ring. The ring never depends on which of them
// are connected: a call waits for its owner or fails, but does not go to another member.
//
// gRPC calls its methods and the listeners of its backends one at a time.
type ownerBalancer struct {
	cc      balancer.ClientConn
	options balancer.BuildOptions
	picker
}

// A backend is the connection to one member.
type backend struct {
	member *regfast.Member
	conn   balancer.SubConn
	state  atomic.Pointer[balancer.SubConnState]
	// header names the member in each call.
	header metadata.MD
}

// serves reports whether m is the same process. A new one must not inherit the old one's backoff.
func (b *backend) serves(m *regfast.Member) bool {
	if b.member.Addr != m.Addr || b.member.Instance != m.Instance {
		return false
	}
	return b.member.Since.Equal(m.Since) || b.state.Load().ConnectivityState != connectivity.TransientFailure
}

func (b *ownerBalancer) UpdateClientConnState(state balancer.ClientConnState) error {
	g, ok := state.ResolverState.Attributes.Value(groupKey{}).(group)
	if !ok {
		b.ResolverError(errors.New("regfast: this policy needs the target regfast:///GROUP and WithResolver"))
		return balancer.ErrBadResolverState
	}
	old := b.backends
	b.picker = picker{g, cmp.Or(g.watch.Snapshot(), g.lastCopy), map[string]*backend{}}
	if err := b.addBackends(old); err != nil {
		return err
	}
	b.publish()
	for id, be := range old {
		if b.backends[id] != be {
			// Shutdown lets the calls in progress finish.
			be.conn.Shutdown()
		}
	}
	return nil
}

// addBackends gives each member in the ring a backend, and reuses the old ones where it can. It fails only
// if the channel is closing.
func (b *ownerBalancer) addBackends(old map[string]*backend) error {
	if b.snapshot == nil {
		return nil
	}
	for _, m := range b.snapshot.Members {
		if !m.InRing {
			continue
		}
		if kept := old[m.ID]; kept != nil && kept.serves(m) {
			b.backends[m.ID] = kept
			continue
		}
		if err := b.add(m); err != nil {
			return err
		}
	}
	return nil
}

// add creates an idle backend for a member.
func (b *ownerBalancer) add(m *regfast.Member) (err error) {
	be := &backend{member: m, header: metadata.Pairs(regfast.MemberHeader, regfast.MemberName(b.snapshot.Group, m.ID))}
	be.state.Store(&balancer.SubConnState{ConnectivityState: connectivity.Idle})
	listener := func(state balancer.SubConnState) {
		// After a failure, calls fail at once until a connection has succeeded.
		hasFailed := be.state.Load().ConnectivityState == connectivity.TransientFailure
		if hasFailed && state.ConnectivityState == connectivity.Idle {
			be.conn.Connect()
		} else if !hasFailed || state.ConnectivityState != connectivity.Connecting {
			be.state.Store(&state)
			b.publish()
		}
	}
	//lint:ignore SA1019 The replacement, an attribute of the address, needs credentials that know it.
	options := balancer.NewSubConnOptions{StateListener: listener, CredsBundle: newBundle(b.options, b.watch, m)}
	//lint:ignore SA1019 Only the use of several addresses is deprecated.
	be.conn, err = b.cc.NewSubConn([]resolver.Address{{Addr: m.Addr}}, options)
	if err == nil {
		b.backends[m.ID] = be
	}
	return err
}

// publish reports the best state among the backends, and makes waiting calls pick again.
func (b *ownerBalancer) publish() {
	var states balancer.ConnectivityStateEvaluator
	var idle *backend
	for _, be := range b.backends {
		state := be.state.Load().ConnectivityState
		states.RecordTransition(connectivity.Shutdown, state)
		if state == connectivity.Idle {
			idle = be
		}
	}
	state := states.CurrentState()
	if state == connectivity.Idle {
		// One connection lets the channel become ready without a call.
		idle.conn.Connect()
	}
	if b.snapshot == nil && b.watch.Err() == nil {
		state = connectivity.Connecting
	}
	b.cc.UpdateState(balancer.State{ConnectivityState: state, Picker: new(b.picker)})
}

func (b *ownerBalancer) ResolverError(err error) {
	b.cc.UpdateState(balancer.State{ConnectivityState: connectivity.TransientFailure, Picker: base.NewErrPicker(err)})
}

func (*ownerBalancer) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

func (*ownerBalancer) ExitIdle() {}

func (b *ownerBalancer) Close() {
	for _, be := range b.backends {
		be.conn.Shutdown()
	}
}

// A picker chooses the backend of each call. It never changes once it is published.
type picker struct {
	group
	// snapshot is the copy from which the backends were made. It may be nil.
	snapshot *regfast.Snapshot
	// backends is indexed by the member's id.
	backends map[string]*backend
}

// match returns the member for a key. It blocks only for a placement that a registry must compute, and then
// delays only this call.
func (p *picker) match(ctx context.Context, key string) (regfast.Owner, error) {
	if p.snapshot != p.lastCopy {
		choice, err := p.watch.MatchWith(ctx, key, regfast.MatchOptionsFromContext(ctx))
		return choice.Owner, err
	}
	m, err := p.snapshot.Match(key)
	if err != nil {
		return regfast.Owner{}, err
	}
	return regfast.Owner{ID: m.ID, Addr: m.Addr}, nil
}

// Pick returns errors without a status where gRPC should retry the call, or let it wait for ready.
func (p *picker) Pick(info balancer.PickInfo) (result balancer.PickResult, err error) {
	key, ok := regfast.KeyFromContext(info.Ctx)
	if !ok {
		return result, status.Errorf(codes.Internal, "regfast: the call %s has no key; use regfast.WithKey", info.FullMethodName)
	}
	if p.snapshot == nil {
		return result, cmp.Or(p.watch.Err(), balancer.ErrNoSubConnAvailable)
	}
	owner, err := p.match(info.Ctx, key)
	if errors.Is(err, regfast.ErrInvalid) {
		return result, status.Error(codes.Internal, err.Error())
	}
	if err != nil {
		return result, err
	}
	be := p.backends[owner.ID]
	if be == nil || be.member.Addr != owner.Addr {
		if p.watch.Snapshot() != p.snapshot {
			// The next picker is about to be published.
			return result, balancer.ErrNoSubConnAvailable
		}
		return result, fmt.Errorf("regfast: the owner %q is not in the copy of the group yet", owner.ID)
	}
	state := be.state.Load()
	switch state.ConnectivityState {
	case connectivity.Ready:
		return balancer.PickResult{SubConn: be.conn, Metadata: be.header}, nil
	case connectivity.TransientFailure:
		return result, fmt.Errorf("regfast: the owner %q is unreachable: %v", owner.ID, state.ConnectionError)
	case connectivity.Idle:
		be.conn.Connect()
	}
	return result, balancer.ErrNoSubConnAvailable
}
