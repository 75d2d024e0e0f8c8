// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

// A tally is an exclusive member that counts messages for the key "key". Its calls end with UNAVAILABLE, and
// its streams never reply, so gRPC would repeat both.
type tally struct {
	*regfast.Registration
	count atomic.Int64
}

func (y *tally) listen(_ any, stream grpc.ServerStream) error {
	for {
		if err := stream.RecvMsg(new(wrapperspb.StringValue)); err != nil {
			return err
		}
		y.count.Add(1)
	}
}

func (y *tally) talk(_ any, stream grpc.ServerStream) error {
	err := stream.RecvMsg(new(wrapperspb.StringValue))
	for err == nil {
		if err = stream.SendMsg(wrapperspb.Bytes(make([]byte, 1<<20))); err == nil {
			y.count.Store(1)
		}
	}
	return err
}

func (y *tally) fail(_ any, ctx context.Context, _ func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
	return intercept(ctx, wrapperspb.String("key"), nil, func(context.Context, any) (any, error) {
		y.count.Add(1)
		return nil, status.Error(codes.Unavailable, "the database is down")
	})
}

func startTally(t *testing.T, client *regfast.Client) *tally {
	y := &tally{}
	x := regfast.Exclusive{
		Pack: func(keys regfast.Keys, add func(string, []byte) error) error {
			if keys.IsCopy() || !keys.Includes("key") {
				return nil
			}
			return add("key", make([]byte, y.count.Load()<<22)) // larger than a gRPC message
		},
		Install: func(_ string, value []byte) error {
			y.count.Store(int64(len(value) >> 22))
			return nil
		},
		Drop: func(keys regfast.Keys) {
			if keys.Includes("key") {
				y.count.Store(0)
			}
		},
	}
	y.Registration = serveTally(t, client, x, grpc.ServiceDesc{
		Methods: []grpc.MethodDesc{{MethodName: "Fail", Handler: y.fail}},
		Streams: []grpc.StreamDesc{{StreamName: "Listen", ClientStreams: true, Handler: y.listen},
			{StreamName: "Talk", ServerStreams: true, Handler: y.talk}}})
	return y
}

func serveTally(t *testing.T, client *regfast.Client, x regfast.Exclusive, service grpc.ServiceDesc) *regfast.Registration {
	return serveTallyWithLimit(t, client, x, service, 10*time.Minute)
}

func serveTallyWithLimit(t *testing.T, client *regfast.Client, x regfast.Exclusive, service grpc.ServiceDesc, limit time.Duration) *regfast.Registration {
	listener := Must(net.Listen("tcp", NewIP()+":0"))
	x.Secret, x.Send = Secret, regfastgrpc.Sender(plaintext)
	member := Must(client.Register(regfast.Service{
		Group: "web", ID: "a", Addr: listener.Addr().String(), HandoverTimeout: limit, Exclusive: &x,
	}))
	t.Cleanup(func() { member.Close() }) // The client would wait for a handover.
	keyOf := func(_ context.Context, request any) (string, bool) {
		return request.(*wrapperspb.StringValue).Value, true
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(member, keyOf)),
		grpc.StreamInterceptor(regfastgrpc.StreamServerInterceptor(member, keyOf)))
	service.ServiceName = "Tally"
	server.RegisterService(&service, nil)
	regfastgrpc.RegisterHandover(server, member)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return member
}

func TestASilentStreamEndsAndNothingIsExecutedTwice(t *testing.T) {
	ctx, client := regfast.WithKey(begin(t), "key"), Start(t, 1).Client()
	old, conn := startTally(t, client), dial(t, client)
	AwaitRing(t, Must(old.Watch()), "a")
	err := conn.Invoke(ctx, "/Tally/Fail", wrapperspb.String("key"), new(wrapperspb.StringValue), grpc.WaitForReady(true))
	wantStatus(t, err, codes.Unavailable, "the database is down")

	stream := Must(conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/Tally/Listen"))
	Check(stream.SendMsg(wrapperspb.String("key")))
	Until(t, "the message has arrived", func() bool { return old.count.Load() >= 2 })
	successor := startTally(t, client)
	wantStatus(t, stream.RecvMsg(new(wrapperspb.StringValue)), codes.Unavailable, "is moving")
	Until(t, "the successor holds the key", func() bool { return successor.CheckOwner(ctx, "key") == nil })
	if count := successor.count.Load(); count != 2 {
		t.Error("the count is", count)
	}
}

func TestAClientThatDoesNotReadDoesNotKeepItsKey(t *testing.T) {
	ctx, client := regfast.WithKey(begin(t), "key"), Start(t, 1).Client()
	old, conn := startTally(t, client), dial(t, client)
	AwaitRing(t, Must(old.Watch()), "a")
	stream := Must(conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/Tally/Talk", grpc.WaitForReady(true)))
	Check(stream.SendMsg(wrapperspb.String("key")))
	Until(t, "the first reply is on its way", func() bool { return old.count.Load() == 1 })
	successor := startTally(t, client)
	Until(t, "the successor has the entry", func() bool { return successor.count.Load() == 1 })
}

// A handler may take its context before the first message has named the key.
func TestAStreamWritesToTheMapAfterItsKeyHasStopped(t *testing.T) {
	ctx, client := regfast.WithKey(begin(t), "key"), Start(t, 1).Client()
	start := func() (*regfast.Registration, *regfast.Map[[]byte]) {
		unchanged := func(value []byte) ([]byte, error) { return value, nil }
		values := regfast.NewMap(unchanged, unchanged)
		listen := func(_ any, stream grpc.ServerStream) (err error) {
			for ctx := stream.Context(); err == nil; {
				err = stream.RecvMsg(new(wrapperspb.StringValue))
				Must(values.Update(ctx, "key", func([]byte, bool) ([]byte, error) { return []byte(status.Code(err).String()), nil }))
			}
			return err
		}
		service := grpc.ServiceDesc{Streams: []grpc.StreamDesc{{StreamName: "Listen", ClientStreams: true, Handler: listen}}}
		return serveTally(t, client, regfast.Exclusive{Map: values}, service), values
	}
	old, oldValues := start()
	AwaitRing(t, Must(old.Watch()), "a")
	stream := Must(dial(t, client).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/Tally/Listen", grpc.WaitForReady(true)))
	Check(stream.SendMsg(wrapperspb.String("key")))
	Until(t, "the message has arrived", func() bool { return oldValues.Len() == 1 })
	successor, values := start()
	Until(t, "the successor has its keys", func() bool { return successor.Ready() == nil })
	if value, _, err := values.Get(ctx, "key"); string(value) != "Unavailable" {
		t.Errorf("got %q and %v", value, err)
	}
}

func TestAUnaryCallGetsTheWholeLimit(t *testing.T) {
	const limit = 5 * time.Second
	ctx, client := begin(t), Start(t, 1).Client()
	start := func() *regfast.Registration {
		return serveTallyWithLimit(t, client, regfast.Exclusive{Drop: func(regfast.Keys) {}}, grpc.ServiceDesc{}, limit)
	}
	old := start()
	AwaitRing(t, Must(old.Watch()), "a")
	intercept := regfastgrpc.UnaryServerInterceptor(old, func(context.Context, any) (string, bool) { return "key", true })
	Must(intercept(ctx, nil, nil, func(ctx context.Context, _ any) (any, error) {
		began := time.Now()
		start()
		<-ctx.Done()
		if elapsed := time.Since(began); elapsed < limit || context.Cause(ctx) != regfast.ErrKeyMoved {
			t.Errorf("the call ended after %v with %v", elapsed, context.Cause(ctx))
		}
		return nil, nil
	}))
}
