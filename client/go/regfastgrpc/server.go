// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"regfast"
)

// IncomingKey returns the key of the call that a handler serves, and whether it has one.
func IncomingKey(ctx context.Context) (string, bool) {
	keys := metadata.ValueFromIncomingContext(ctx, KeyHeader)
	if len(keys) == 0 {
		return "", false
	}
	// A server that forwards its incoming metadata sends the old key first.
	return keys[len(keys)-1], true
}

func checkOwner(ctx context.Context, member *regfast.Registration, key string) error {
	ownership, err := member.Ownership(ctx, key)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	if !ownership.Mine {
		return status.Errorf(codes.Unavailable, "regfast: the key belongs to %q at %s; retry", ownership.ID, ownership.Addr)
	}
	return nil
}

// UnaryServerInterceptor refuses calls with UNAVAILABLE if the member does not own their key. Calls
// without a key pass, such as health checks and transfers. The token needs the grant read.
//
// Put it before any interceptor that sets headers, or the client will not retry. While the registries
// are unreachable, it goes by the last copy of the group. A handler that must stop then checks the
// state of [regfast.Registration.Ownership].
func UnaryServerInterceptor(member *regfast.Registration) grpc.UnaryServerInterceptor {
	_, _ = member.Watch() // starts it ahead of the calls, which report any error
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if key, ok := IncomingKey(ctx); ok {
			if err := checkOwner(ctx, member, key); err != nil {
				return nil, err
			}
		}
		return handler(ctx, request)
	}
}

// StreamServerInterceptor is like [UnaryServerInterceptor], and also ends a stream with UNAVAILABLE when
// the member loses its key. It cancels the stream's context, and fails each further message. A handler
// that is blocked in Recv notices that with the client's next message.
func StreamServerInterceptor(member *regfast.Registration) grpc.StreamServerInterceptor {
	watch, _ := member.Watch() // after an error, checkOwner fails too
	return func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		key, ok := IncomingKey(stream.Context())
		if !ok {
			return handler(server, stream)
		}
		if err := checkOwner(stream.Context(), member, key); err != nil {
			return err
		}
		var checking sync.WaitGroup
		defer checking.Wait()
		ctx, cancel := context.WithCancelCause(stream.Context())
		defer cancel(nil)
		checking.Go(func() {
			for ctx.Err() == nil {
				changed := watch.Changed()
				if err := checkOwner(ctx, member, key); err != nil {
					cancel(err)
				}
				select {
				case <-changed:
				case <-ctx.Done():
				}
			}
		})
		owned := ownedStream{stream, ctx}
		return owned.unlessLost(handler(server, owned))
	}
}

// An ownedStream has a context that ends when the member loses the stream's key.
type ownedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s ownedStream) unlessLost(err error) error {
	if cause := context.Cause(s.ctx); status.Code(cause) == codes.Unavailable {
		return cause
	}
	return err
}

func (s ownedStream) Context() context.Context { return s.ctx }

func (s ownedStream) RecvMsg(m any) error { return s.unlessLost(s.ServerStream.RecvMsg(m)) }

func (s ownedStream) SendMsg(m any) error {
	if err := s.unlessLost(nil); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}
