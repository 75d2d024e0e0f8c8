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

type backend struct {
	member *regfast.Member
	conn   balancer.SubConn
	state  atomic.Pointer[balancer.SubConnState]
}

// serves reports whether m is the same process. A new one must not inherit the old one's backoff.
func (b *backend) serves(m *regfast.Member) bool {
	return b.member.Addr == m.Addr && b.member.Instance == m.Instance &&
		(b.member.Since.Equal(m.Since) || b.state.Load().ConnectivityState != connectivity.TransientFailure)
}

func (b *ownerBalancer) UpdateClientConnState(state balancer.ClientConnState) error {
	g, ok := state.ResolverState.Attributes.Value(groupKey{}).(group)
	if !ok {
		b.ResolverError(errors.New("regfast: this policy needs the target regfast:///GROUP and WithResolver"))
		return balancer.ErrBadResolverState
	}
	old := b.backends
	b.picker = picker{g, cmp.Or(g.watch.Snapshot(), g.lastCopy), map[string]*backend{}}
	if b.snapshot != nil {
		for _, m := range b.snapshot.Members {
			if !m.InRing {
				continue
			}
			if kept := old[m.ID]; kept != nil && kept.serves(m) {
				b.backends[m.ID] = kept
			} else if err := b.add(m); err != nil {
				return err // the channel is closing
			}
		}
	}
	b.publish()
	for id, be := range old {
		if b.backends[id] != be {
			be.conn.Shutdown() // its calls may finish
		}
	}
	return nil
}

func (b *ownerBalancer) add(m *regfast.Member) (err error) {
	be := &backend{member: m}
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
		idle.conn.Connect() // so that the channel becomes ready without a call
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

// A picker never changes once it is published.
type picker struct {
	group
	snapshot *regfast.Snapshot   // from which backends was made; may be nil
	backends map[string]*backend // by id
}

// match blocks only for a placement that a registry must compute, and then delays only this call.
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
		if p.watch.Snapshot() != p.snapshot { // the next picker is on its way
			return result, balancer.ErrNoSubConnAvailable
		}
		return result, fmt.Errorf("regfast: the owner %q is not in the copy of the group yet", owner.ID)
	}
	switch state := be.state.Load(); state.ConnectivityState {
	case connectivity.Ready:
		return balancer.PickResult{SubConn: be.conn}, nil
	case connectivity.TransientFailure:
		return result, fmt.Errorf("regfast: the owner %q is unreachable: %v", owner.ID, state.ConnectionError)
	case connectivity.Idle:
		be.conn.Connect()
	}
	return result, balancer.ErrNoSubConnAvailable
}
