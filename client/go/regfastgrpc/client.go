// SPDX-License-Identifier: MIT

// Package regfastgrpc sends each gRPC call to the member of a group that owns its key.
//
// A client dials "regfast:///GROUP" with [WithResolver], and puts the key into the context of each
// call with [regfast.WithKey]. A server uses [UnaryServerInterceptor] and [StreamServerInterceptor]
// to refuse the keys of other members, so that the client retries at the owner. With [regfast.Exclusive] it
// also needs [Sender] and [RegisterHandover].
package regfastgrpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"

	"regfast"
)

// Name is the scheme of a target, and the name of the load balancing policy.
const Name = "regfast"

// The retries span two seconds, since clients and members may learn of a change a second apart. Usually that
// takes milliseconds, so the first two come within 0.1 seconds. A repeatGuard limits them.
const serviceConfig = `{
	"loadBalancingConfig": [{"regfast": {}}],
	"methodConfig": [{"name": [{}], "retryPolicy": {
		"retryableStatusCodes": ["UNAVAILABLE"],
		"maxAttempts": 5, "initialBackoff": "0.01s", "backoffMultiplier": 6, "maxBackoff": "2s"
	}}]
}`

// WithResolver lets a channel dial "regfast:///GROUP". The client watches the group until the channel is
// closed or becomes idle. If no registry answers when an idle channel resumes, it uses its last copy of the
// group. To keep that copy up to date, turn idleness off with [grpc.WithIdleTimeout].
//
// The channel connects to members on demand, and without a proxy. With TLS it expects the group's name
// in their certificates; [grpc.WithAuthority] sets another. A call without a key fails with INTERNAL.
//
// When a member is listed as failed, its calls and streams end with UNAVAILABLE. Those at a member that
// only drains, leaves or loses the key may finish. On Linux, a connection also ends if the member's host
// acknowledges nothing for 30 seconds, unless [grpc.WithKeepaliveParams] sets another limit.
//
// A unary call runs its handler at most once. It is repeated up to four times, but only if it was not sent or a
// member has refused it; see [Refuse]. A stream is repeated after any UNAVAILABLE that comes before the response's
// headers. A stream that no generated protobuf code declares is treated as a unary call. For other rules, use
// [grpc.WithDisableServiceConfig] and a default config with the policy [Name].
func WithResolver(client *regfast.Client) grpc.DialOption {
	return grpc.WithResolvers(&resolverBuilder{client: client})
}

// gRPC closes a resolver in the same way whether its channel is closed or idle. So the resolver always
// ends its watch, and leaves the last copy in the builder, which is freed with the channels.
type resolverBuilder struct {
	client *regfast.Client
	// lastCopies maps the name of a group to its *regfast.Snapshot.
	lastCopies sync.Map
}

func (*resolverBuilder) Scheme() string { return Name }

func (b *resolverBuilder) Build(target resolver.Target, cc resolver.ClientConn, options resolver.BuildOptions) (resolver.Resolver, error) {
	if target.URL.Host != "" {
		return nil, fmt.Errorf("regfast: target %q: expected regfast:///GROUP, with three slashes", &target.URL)
	}
	watch, err := b.client.Watch(target.Endpoint())
	if err != nil {
		return nil, err
	}
	g := group{watch: watch}
	if !options.DisableServiceConfig {
		g.repeats = new(repeatGuard)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &groupResolver{cancel: cancel}
	r.running.Go(func() {
		defer watch.Close()
		stored, _ := b.lastCopies.Load(target.Endpoint())
		g.lastCopy, _ = stored.(*regfast.Snapshot)
		follow(ctx, g, cc)
		if s := watch.Snapshot(); s != nil {
			b.lastCopies.Store(target.Endpoint(), s)
		}
	})
	return r, nil
}

// A groupResolver owns the goroutine that follows a group for one channel.
type groupResolver struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (*groupResolver) ResolveNow(resolver.ResolveNowOptions) {}

func (r *groupResolver) Close() {
	r.cancel()
	r.running.Wait()
}

// resumeTimeout is how long a channel that has been idle waits for a registry before it uses its last copy.
const resumeTimeout = 500 * time.Millisecond

// A group is what the resolver passes to the balancer. gRPC would replace addresses with that of a proxy.
type group struct {
	watch *regfast.Watch
	// lastCopy is used until the watch has a copy. It may be nil.
	lastCopy *regfast.Snapshot
	// repeats is nil if the channel has the user's own retry policy.
	repeats *repeatGuard
}

type groupKey struct{}

// follow notifies the balancer of each change.
func follow(ctx context.Context, g group, cc resolver.ClientConn) {
	watch := g.watch
	if g.lastCopy != nil {
		limited, cancel := context.WithTimeout(ctx, resumeTimeout)
		_, _ = watch.Next(limited, nil)
		cancel()
	}
	config := cc.ParseServiceConfig(serviceConfig)
	for ctx.Err() == nil {
		changed := watch.Changed()
		if watch.Snapshot() != nil || errors.Is(watch.Err(), regfast.ErrClosed) {
			g.lastCopy = nil
		}
		state := resolver.State{ServiceConfig: config, Attributes: attributes.New(groupKey{}, g)}
		// The balancer accepts every state.
		_ = cc.UpdateState(state)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
