// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

var plaintext = grpc.WithTransportCredentials(insecure.NewCredentials())

func TestMain(m *testing.M) {
	os.Setenv("HTTPS_PROXY", "http://127.0.0.1:1") // no call may go there
	m.Run()
}

func begin(t *testing.T) context.Context {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*Timeout)
	t.Cleanup(cancel)
	return ctx
}

// A service is gRPC's health service, with the name in a request as its key.
type service struct{ *health.Server }

func (service) Check(context.Context, *pb.HealthCheckRequest) (*pb.HealthCheckResponse, error) {
	return &pb.HealthCheckResponse{}, nil
}

func keyOf(_ context.Context, request any) (string, bool) {
	key := request.(*pb.HealthCheckRequest).Service
	return key, key != ""
}

type member struct {
	*regfast.Registration
	server *grpc.Server
}

// serve starts a member of "web".
func serve(t *testing.T, client *regfast.Client, s regfast.Service, options ...grpc.ServerOption) member {
	return serveWith(t, client, s, nil, options...)
}

func serveWith(t *testing.T, client *regfast.Client, s regfast.Service, accepted []regfastgrpc.Option, options ...grpc.ServerOption) member {
	if s.Group = "web"; s.Addr == "" {
		s.Addr = NewIP() + ":18080"
	}
	listener := Must(net.Listen("tcp", s.Addr))
	r := Must(client.Register(s))
	server := grpc.NewServer(append(options,
		grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(r, keyOf, accepted...)),
		grpc.StreamInterceptor(regfastgrpc.StreamServerInterceptor(r, keyOf, accepted...)))...)
	pb.RegisterHealthServer(server, service{health.NewServer()})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return member{r, server}
}

func dial(t *testing.T, client *regfast.Client, options ...grpc.DialOption) *grpc.ClientConn {
	conn := Must(grpc.NewClient("regfast:///web", append(options, regfastgrpc.WithResolver(client), plaintext)...))
	t.Cleanup(func() { conn.Close() })
	return conn
}

// call returns the address that has served the key.
func call(ctx context.Context, conn *grpc.ClientConn, key string, options ...grpc.CallOption) (string, error) {
	var p peer.Peer
	_, err := pb.NewHealthClient(conn).Check(regfast.WithKey(ctx, key), &pb.HealthCheckRequest{Service: key}, append(options, grpc.Peer(&p))...)
	return fmt.Sprint(p.Addr), err
}

func wantStatus(t *testing.T, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %v with %q", err, code, text)
	}
}

func TestFirstCallsReachTheOwnerWithoutRetries(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"v2", "nginx"} {
		t.Run(placement, func(t *testing.T) {
			ctx, client := begin(t), Start(t, 1).Client()
			ids := []string{"a", "b", "c", "d", "e"}
			for _, id := range ids {
				serve(t, client, regfast.Service{ID: id, Placement: placement})
			}
			AwaitRing(t, Must(client.Watch("web")), ids...)
			conn := dial(t, client, grpc.WithDisableServiceConfig(),
				grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"regfast": {}}]}`))
			for i := range 100 {
				key := strings.Repeat("k", i)
				if got, want := Must(call(ctx, conn, key)), Must(client.Match(ctx, "web", key)).Addr; got != want {
					t.Fatalf("key %d: got %s, want %s", i, got, want)
				}
			}
			_, err := pb.NewHealthClient(conn).Check(ctx, nil)
			wantStatus(t, err, codes.Internal, "WithKey")
		})
	}
}

func TestServerRefusesKeysThatItHasLost(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	a := serve(t, client, regfast.Service{ID: "a"})
	keyed := &pb.HealthCheckRequest{Service: "key"}
	stream := Must(pb.NewHealthClient(dial(t, client)).Watch(regfast.WithKey(ctx, "key"), keyed, grpc.WaitForReady(true)))
	Must(stream.Recv())
	b := serve(t, client, regfast.Service{ID: "a"})
	_, err := stream.Recv()
	wantStatus(t, err, codes.Unavailable, b.Addr())

	conn := Must(grpc.NewClient(a.Addr(), plaintext))
	defer conn.Close()
	direct := pb.NewHealthClient(conn)
	_, err = direct.Check(ctx, keyed)
	wantStatus(t, err, codes.Unavailable, b.Addr())
	_, err = Must(direct.Watch(ctx, keyed)).Recv()
	wantStatus(t, err, codes.Unavailable, b.Addr())
	Must(direct.Check(ctx, nil))
	Must(Must(direct.Watch(ctx, nil)).Recv())
}

func TestRefusedCallIsRetriedAtTheNewOwner(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	watch := Must(client.Watch("web"))
	arrived, moved := make(chan bool, 1), make(chan bool)
	serve(t, client, regfast.Service{ID: "a"}, grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		arrived <- true
		<-moved
		return ctx, nil
	}))
	AwaitRing(t, watch, "a")
	served := make(chan string)
	go func() { served <- fmt.Sprintln(call(ctx, dial(t, client), "key")) }()
	<-arrived
	b := serve(t, client, regfast.Service{ID: "a"})
	Until(t, "the key has moved", func() bool { return watch.Snapshot().Members[0].Addr == b.Addr() })
	close(moved)
	if got, want := <-served, fmt.Sprintln(b.Addr(), nil); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRestartedOwnerIsReachedWithoutBackoff(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	a := serve(t, client, regfast.Service{ID: "a"})
	var gate sync.RWMutex
	conn := dial(t, client, oneAttempt, withDialer(func(context.Context, int64) error {
		gate.RLock()
		defer gate.RUnlock()
		return nil
	}))
	conn.Connect()
	Until(t, "the channel is ready", func() bool { return conn.GetState() == connectivity.Ready })
	a.server.Stop()
	Until(t, "the channel has lost its connection", func() bool { return conn.GetState() != connectivity.Ready })
	_, err := call(ctx, conn, "key")
	wantStatus(t, err, codes.Unavailable, `"a" is unreachable`)
	gate.Lock()
	serve(t, client, regfast.Service{ID: "a", Addr: a.Addr()})
	// A spare connection would reach the member too, but later, and the channel would stay failed until then.
	Until(t, "the channel has forgotten the failure", func() bool { return conn.GetState() == connectivity.Connecting })
	gate.Unlock()
	Must(call(ctx, conn, "key", grpc.WaitForReady(true)))
}

func TestIdleChannelResumesWithoutRegistries(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	serve(t, cluster.Client(), regfast.Service{ID: "a"})
	conn := dial(t, cluster.Client(), grpc.WithIdleTimeout(100*time.Millisecond))
	Must(call(ctx, conn, "key", grpc.WaitForReady(true)))
	cluster.Signal(0, syscall.SIGKILL)
	Until(t, "the channel is idle", func() bool { return conn.GetState() == connectivity.Idle })
	Must(call(ctx, conn, "key"))

	_, err := call(ctx, dial(t, cluster.Client()), "key")
	wantStatus(t, err, codes.Unavailable, "no registry is available")
}

func TestTheServerDecidesWhetherCallsMayLeaveTheOwner(t *testing.T) {
	t.Parallel()
	zone, spread := regfastgrpc.AcceptZone, regfastgrpc.AcceptSpread
	// One key is sent to two zones, and spread over four members. This many of them serve it.
	for want, options := range map[int][]regfastgrpc.Option{1: nil, 2: {zone}, 4: {spread}} {
		t.Run(fmt.Sprint(options), func(t *testing.T) {
			ctx, client, ids := begin(t), Start(t, 1).Client(), []string{"a1", "a2", "b1", "b2"}
			for _, id := range ids {
				serveWith(t, client, regfast.Service{ID: id, Meta: map[string]string{"zone": id[:1]}}, options)
			}
			AwaitRing(t, Must(client.Watch("web")), ids...)
			conn := dial(t, client, grpc.WithDisableRetry())
			served := map[string]bool{}
			for i := range 300 {
				match := []regfast.MatchOptions{{Zone: "a"}, {Zone: "b"}, {Spread: true}}[i%3]
				if addr, err := call(regfast.WithMatchOptions(ctx, match), conn, "k"); err == nil {
					served[addr] = true
				} else {
					wantStatus(t, err, codes.Unavailable, "the key belongs to")
				}
			}
			if len(served) != want {
				t.Errorf("served by %v, want %d members", served, want)
			}
			_, err := call(regfast.WithMatchOptions(ctx, regfast.MatchOptions{Cost: 1}), conn, "k")
			wantStatus(t, err, codes.Internal, "unless Spread is set")
		})
	}
}
