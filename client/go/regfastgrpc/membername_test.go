// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestInterceptorsCheckAndHideTheName(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	checkHidden := func(ctx context.Context) error {
		if names := metadata.ValueFromIncomingContext(ctx, regfast.MemberHeader); names != nil {
			return status.Errorf(codes.Internal, "the handler sees %q", names)
		}
		return nil
	}
	unary := func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		return &pb.HealthCheckResponse{}, checkHidden(ctx)
	}
	stream := func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if err := checkHidden(stream.Context()); err != nil {
			return err
		}
		return handler(server, stream)
	}
	m := serve(t, client, regfast.Service{ID: "named"}, grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream))
	AwaitRing(t, Must(m.Watch()), "named")
	callBoth := func(conn *grpc.ClientConn, name string) []error {
		named := metadata.AppendToOutgoingContext(regfast.WithKey(ctx, "key"), regfast.MemberHeader, name)
		health := pb.NewHealthClient(conn)
		_, unaryErr := health.Check(named, &pb.HealthCheckRequest{}, grpc.WaitForReady(true))
		_, streamErr := Must(health.Watch(named, &pb.HealthCheckRequest{})).Recv()
		return []error{unaryErr, streamErr}
	}

	direct := Must(grpc.NewClient("passthrough:///"+m.Addr(), plaintext, grpc.WithNoProxy()))
	defer direct.Close()
	for _, err := range callBoth(direct, "billing/named") {
		wantStatus(t, err, codes.Unavailable, "names another member")
	}
	// The channel's own name follows one that the caller has passed on.
	for _, err := range callBoth(dial(t, client), "billing/named") {
		Check(err)
	}
}
