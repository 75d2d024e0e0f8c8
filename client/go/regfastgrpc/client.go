// SPDX-License-Identifier: MIT

// Package regfastgrpc sends each gRPC call to the member of a group that owns its key.
//
// A client dials "regfast:///GROUP" with [WithResolver], and puts the key into the context of each
// call with [regfast.WithKey]. A server uses [UnaryServerInterceptor] and [StreamServerInterceptor]
// to refuse the keys of other members, so that the client retries at the owner.
package regfastgrpc

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"

	"regfast"
)

// Name is the scheme of a target, and the name of the load balancing policy.
const Name = "regfast"

// The retries span two seconds, since clients and members may learn of a change a second apart.
const serviceConfig = `{
	"loadBalancingConfig": [{"regfast": {}}],
	"methodConfig": [{"name": [{}], "retryPolicy": {
		"retryableStatusCodes": ["UNAVAILABLE"],
		"maxAttempts": 5, "initialBackoff": "0.025s", "backoffMultiplier": 4, "maxBackoff": "2s"
	}}]
}`

// WithResolver lets a channel dial "regfast:///GROUP". The client watches the group from the first
// call until the client is closed, so a channel that has been idle needs no registry to resume.
//
// The channel connects to members on demand, and without a proxy. With TLS it expects the group's name
// in their certificates; [grpc.WithAuthority] sets another. A call without a key fails with INTERNAL.
//
// A call that fails with UNAVAILABLE is retried four times, and may so run twice if a connection breaks.
// For other rules, use [grpc.WithDisableServiceConfig] and a default config with the policy [Name].
func WithResolver(client *regfast.Client) grpc.DialOption {
	return grpc.WithResolvers(resolverBuilder{client})
}

type resolverBuilder struct{ client *regfast.Client }

func (resolverBuilder) Scheme() string { return Name }

func (b resolverBuilder) Build(target resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	if target.URL.Host != "" {
		return nil, fmt.Errorf("regfast: target %q: expected regfast:///GROUP, with three slashes", &target.URL)
	}
	watch, err := b.client.Watch(target.Endpoint())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &groupResolver{cancel: cancel}
	r.running.Go(func() { follow(ctx, watch, cc) })
	return r, nil
}

type groupResolver struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (*groupResolver) ResolveNow(resolver.ResolveNowOptions) {}

func (r *groupResolver) Close() {
	r.cancel()
	r.running.Wait()
}

type watchKey struct{}

// follow notifies the balancer of each change. It passes the watch instead of addresses, which gRPC
// would replace with that of a proxy.
func follow(ctx context.Context, watch *regfast.Watch, cc resolver.ClientConn) {
	state := resolver.State{
		ServiceConfig: cc.ParseServiceConfig(serviceConfig),
		Attributes:    attributes.New(watchKey{}, watch),
	}
	for ctx.Err() == nil {
		changed := watch.Changed()
		_ = cc.UpdateState(state) // the balancer accepts every state
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
