// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

const refusalOf070 = `regfast: misdirected request: the key belongs to "b" at 10.0.0.2:80; retry`

// A script is the only member of "web". Its handlers run a function, which gets the number of the run.
type script struct {
	pb.UnimplementedHealthServer
	runs atomic.Int64
	run  func(ctx context.Context, number int64) error
	// socket is the channel's latest connection.
	socket atomic.Pointer[net.Conn]
	conn   *grpc.ClientConn
}

func (s *script) Check(ctx context.Context, _ *pb.HealthCheckRequest) (*pb.HealthCheckResponse, error) {
	return &pb.HealthCheckResponse{}, s.run(ctx, s.runs.Add(1))
}

func (s *script) Watch(_ *pb.HealthCheckRequest, stream pb.Health_WatchServer) error {
	if err := s.run(stream.Context(), s.runs.Add(1)); err != nil {
		return err
	}
	return stream.Send(&pb.HealthCheckResponse{})
}

func (s *script) start(t *testing.T, hasInterceptors bool, options ...grpc.DialOption) {
	client, listener := Start(t, 1).Client(), Must(net.Listen("tcp", NewIP()+":0"))
	member := Must(client.Register(regfast.Service{Group: "web", ID: "a", Addr: listener.Addr().String()}))
	var interceptors []grpc.ServerOption
	if hasInterceptors {
		interceptors = append(interceptors, grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(member, keyOf)),
			grpc.StreamInterceptor(regfastgrpc.StreamServerInterceptor(member, keyOf)))
	}
	server := grpc.NewServer(interceptors...)
	pb.RegisterHealthServer(server, s)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	AwaitRing(t, Must(member.Watch()), "a")
	s.conn = dial(t, client, append(options, grpc.WithContextDialer(func(_ context.Context, addr string) (net.Conn, error) {
		socket, err := net.Dial("tcp", addr)
		s.socket.Store(&socket)
		return socket, err
	}))...)
}

// breakFirst is a run that breaks the connection of the first call before its reply.
func (s *script) breakFirst(ctx context.Context, number int64) error {
	if number == 1 {
		(*s.socket.Load()).Close()
		<-ctx.Done()
	}
	return nil
}

func (s *script) wantRuns(t *testing.T, want int64) {
	t.Helper()
	if got := s.runs.Load(); got != want {
		t.Errorf("the handler has run %d times, want %d", got, want)
	}
}

func withAndWithoutInterceptors(t *testing.T, test func(t *testing.T, ctx context.Context, hasInterceptors bool)) {
	t.Parallel()
	for _, hasInterceptors := range []bool{true, false} {
		t.Run(fmt.Sprint("interceptors=", hasInterceptors), func(t *testing.T) { test(t, begin(t), hasInterceptors) })
	}
}

func TestCallRunsOnceIfItsConnectionBreaks(t *testing.T) {
	withAndWithoutInterceptors(t, func(t *testing.T, ctx context.Context, hasInterceptors bool) {
		s := new(script)
		s.run = s.breakFirst
		s.start(t, hasInterceptors)
		_, err := call(ctx, s.conn, "key", grpc.WaitForReady(true))
		wantStatus(t, err, codes.Unavailable, "closed network connection")
		Must(call(ctx, s.conn, "key"))
		s.wantRuns(t, 2)
	})
}

func TestStreamIsRepeatedIfItsConnectionBreaks(t *testing.T) {
	ctx, s := begin(t), new(script)
	s.run = s.breakFirst
	s.start(t, true)
	openStream(ctx, s.conn)
	s.wantRuns(t, 2)
}

func TestCallRunsOnceIfItsHandlerFails(t *testing.T) {
	withAndWithoutInterceptors(t, func(t *testing.T, ctx context.Context, hasInterceptors bool) {
		// The last two are the texts of gRPC's transport, which a handler may have got from another service.
		texts := []string{"the mail service is down", "transport is closing", "the connection is draining"}
		if hasInterceptors {
			texts = append(texts, refusalOf070)
		}
		s := &script{run: func(ctx context.Context, number int64) error {
			Check(grpc.SetTrailer(ctx, metadata.Pairs("detail", "kept")))
			return status.Error(codes.Unavailable, texts[min(int(number), len(texts))-1])
		}}
		s.start(t, hasInterceptors)
		for i, text := range texts {
			var trailer metadata.MD
			_, err := call(ctx, s.conn, "key", grpc.Trailer(&trailer))
			if status.Convert(err).Message() != text || len(trailer["detail"]) != 1 {
				t.Errorf("got %v with %v, want the handler's %q and its trailer", err, trailer, text)
			}
			s.wantRuns(t, int64(i+1))
		}
	})
}

func TestRefusalOfAnotherServiceIsNotRepeated(t *testing.T) {
	withAndWithoutInterceptors(t, func(t *testing.T, ctx context.Context, hasInterceptors bool) {
		other := serve(t, Start(t, 1).Client(), regfast.Service{ID: "other"})
		direct := Must(grpc.NewClient("passthrough:///"+other.Addr(), plaintext, grpc.WithNoProxy()))
		defer direct.Close()
		for _, passesTrailer := range []bool{false, true} {
			s := &script{run: func(ctx context.Context, _ int64) error {
				var trailer metadata.MD
				_, err := call(metadata.AppendToOutgoingContext(ctx, regfast.MemberHeader, "mail/a"), direct, "key", grpc.Trailer(&trailer))
				if passesTrailer {
					Check(grpc.SetTrailer(ctx, trailer))
				}
				return err
			}}
			s.start(t, hasInterceptors)
			_, err := call(ctx, s.conn, "key")
			wantStatus(t, err, codes.Unavailable, "names another member")
			s.wantRuns(t, 1)
		}
	})
}

func TestHandlerCanRefuseACall(t *testing.T) {
	withAndWithoutInterceptors(t, func(t *testing.T, ctx context.Context, hasInterceptors bool) {
		s := &script{run: func(ctx context.Context, number int64) error {
			if number <= 2 {
				return regfastgrpc.Refuse(ctx, regfast.ErrMisdirected)
			}
			return status.Error(codes.Unavailable, "the mail service is down")
		}}
		s.start(t, hasInterceptors)
		_, err := call(ctx, s.conn, "key")
		wantStatus(t, err, codes.Unavailable, "the mail service is down")
		s.wantRuns(t, 3)
	})
}

func TestCallsWithOneContextDoNotShareTheirFailures(t *testing.T) {
	const calls = 50
	ctx := regfast.WithKey(begin(t), "key")
	s := &script{run: func(ctx context.Context, _ int64) error {
		md, _ := metadata.FromIncomingContext(ctx)
		if len(md["grpc-previous-rpc-attempts"]) == 0 {
			return regfastgrpc.Refuse(ctx, regfast.ErrMisdirected)
		}
		return status.Error(codes.Unavailable, "the mail service is down")
	}}
	s.start(t, true)
	var callers sync.WaitGroup
	for range calls {
		callers.Go(func() {
			_, err := pb.NewHealthClient(s.conn).Check(ctx, nil)
			wantStatus(t, err, codes.Unavailable, "the mail service is down")
		})
	}
	callers.Wait()
	s.wantRuns(t, 2*calls)
}

func TestTheUsersRetryPolicyApplies(t *testing.T) {
	ctx := begin(t)
	s := &script{run: func(context.Context, int64) error { return status.Error(codes.Unavailable, "down") }}
	s.start(t, true, grpc.WithDisableServiceConfig(), grpc.WithDefaultServiceConfig(`{
		"loadBalancingConfig": [{"regfast": {}}],
		"methodConfig": [{"name": [{}], "retryPolicy": {"retryableStatusCodes": ["UNAVAILABLE"],
			"maxAttempts": 3, "initialBackoff": "0.01s", "backoffMultiplier": 1, "maxBackoff": "0.01s"}}]}`))
	_, err := call(ctx, s.conn, "key")
	wantStatus(t, err, codes.Unavailable, "down")
	s.wantRuns(t, 3)
}

// rejectStream answers the first stream of a connection with a frame that no server of gRPC sends on demand.
func rejectStream(conn net.Conn, reject func(framer *http2.Framer, stream uint32) error) {
	defer conn.Close()
	framer := http2.NewFramer(conn, conn)
	Must(io.ReadFull(conn, make([]byte, len(http2.ClientPreface))))
	Check(framer.WriteSettings())
	for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
		if _, isRequest := frame.(*http2.DataFrame); isRequest {
			Check(reject(framer, frame.Header().StreamID))
		}
	}
}

func TestCallThatTheServerHasNotProcessedIsRepeated(t *testing.T) {
	t.Parallel()
	goAway := func(framer *http2.Framer, _ uint32) error { return framer.WriteGoAway(0, http2.ErrCodeNo, nil) }
	reset := func(framer *http2.Framer, stream uint32) error {
		Check(framer.WriteRSTStream(stream, http2.ErrCodeRefusedStream))
		return goAway(framer, stream)
	}
	for name, reject := range map[string]func(*http2.Framer, uint32) error{"GOAWAY": goAway, "REFUSED_STREAM": reset} {
		t.Run(name, func(t *testing.T) {
			ctx, client, listener := begin(t), Start(t, 1).Client(), Must(net.Listen("tcp", NewIP()+":0"))
			s, server := &script{run: func(context.Context, int64) error { return nil }}, grpc.NewServer()
			pb.RegisterHealthServer(server, s)
			defer server.Stop()
			go func() {
				// gRPC repeats only the first of these attempts transparently.
				for range 2 {
					go rejectStream(Must(listener.Accept()), reject)
				}
				server.Serve(listener)
			}()
			Must(client.Register(regfast.Service{Group: "web", ID: "a", Addr: listener.Addr().String()}))
			Must(call(ctx, dial(t, client), "key", grpc.WaitForReady(true)))
			s.wantRuns(t, 1)
		})
	}
}
