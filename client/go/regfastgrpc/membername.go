// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"regfast"
)

// calledNameKey keeps the name that checkName has removed from the metadata.
type calledNameKey struct{}

// calledName returns the name of the member that the client has chosen, or "".
func calledName(ctx context.Context) string {
	if names := metadata.ValueFromIncomingContext(ctx, regfast.MemberHeader); len(names) > 0 {
		return names[len(names)-1]
	}
	name, _ := ctx.Value(calledNameKey{}).(string)
	return name
}

// checkName refuses a call that is meant for another member. It returns a context whose metadata lacks the name,
// because a handler may pass its metadata on to another service.
func checkName(ctx context.Context, member *regfast.Registration) (context.Context, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	names := md.Get(regfast.MemberHeader)
	if len(names) == 0 {
		return ctx, nil
	}
	if err := member.CheckName(names); err != nil {
		return nil, Refuse(ctx, err)
	}
	md.Delete(regfast.MemberHeader)
	return metadata.NewIncomingContext(context.WithValue(ctx, calledNameKey{}, names[len(names)-1]), md), nil
}

// A checkedStream has the context that checkName has returned.
type checkedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s checkedStream) Context() context.Context { return s.ctx }
