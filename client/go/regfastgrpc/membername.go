// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"regfast"
)

// checkName refuses a call that is meant for another member. It returns a context without the member's name,
// because a handler may pass its metadata on to another service.
func checkName(ctx context.Context, member *regfast.Registration) (context.Context, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	names := md.Get(regfast.MemberHeader)
	if len(names) == 0 {
		return ctx, nil
	}
	if err := member.CheckName(names); err != nil {
		return nil, refusal(err)
	}
	md.Delete(regfast.MemberHeader)
	return metadata.NewIncomingContext(ctx, md), nil
}

// A checkedStream has the context that checkName has returned.
type checkedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s checkedStream) Context() context.Context { return s.ctx }
