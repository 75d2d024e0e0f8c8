// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"crypto/tls"
	"flag"
	"io"
	"net"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

var isSlow = flag.Bool("slow", false, "also run the tests that wait for the kernel's timeouts")

// A plainMember has no interceptors, so it serves any key.
type plainMember struct {
	*regfast.Registration
	listener *Listener
	health   *health.Server
}

func servePlain(t *testing.T, client *regfast.Client, id string, options ...grpc.ServerOption) plainMember {
	m := plainMember{listener: Listen(t, NewIP()+":0"), health: health.NewServer()}
	server := grpc.NewServer(options...)
	pb.RegisterHealthServer(server, service{m.health})
	go server.Serve(m.listener)
	t.Cleanup(server.Stop)
	m.Registration = Must(client.Register(regfast.Service{Group: "web", ID: id, Addr: m.listener.Addr().String()}))
	return m
}

func openStream(ctx context.Context, conn *grpc.ClientConn) pb.Health_WatchClient {
	stream := Must(pb.NewHealthClient(conn).Watch(regfast.WithKey(ctx, "key"), nil, grpc.WaitForReady(true)))
	Must(stream.Recv())
	return stream
}

func TestCallsAndStreamsEndWhenTheirMemberFails(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	client := cluster.Client()
	arrived := make(chan bool, 1)
	dead := servePlain(t, client, "dead", grpc.UnaryInterceptor(
		func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			arrived <- true
			<-ctx.Done()
			return nil, ctx.Err()
		}))
	conn := dial(t, client)
	stream, served := openStream(ctx, conn), make(chan error)
	go func() {
		_, err := call(ctx, conn, "key")
		served <- err
	}()
	<-arrived
	dead.listener.DropAll()
	servePlain(t, client, "a")
	AwaitRing(t, Must(client.Watch("web")), "a", "dead")
	cluster.Fail("dead")
	_, err := stream.Recv()
	wantStatus(t, err, codes.Unavailable, "the member has failed")
	wantStatus(t, <-served, codes.Unavailable, "the member has failed")
	Must(call(ctx, conn, "key"))
}

func TestStreamOutlivesAGracefulLeave(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	old, conn := servePlain(t, client, "old"), dial(t, client)
	stream := openStream(ctx, conn)
	a := servePlain(t, client, "a")
	Check(old.Close())
	Until(t, "the key has moved", func() bool {
		addr, _ := call(ctx, conn, "key")
		return addr == a.Addr()
	})
	old.health.Shutdown()
	Must(stream.Recv())
}

func TestChannelKeepsItsCredentials(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	issuer := httptest.NewTLSServer(nil)
	defer issuer.Close()
	servePlain(t, client, "a", grpc.Creds(credentials.NewServerTLSFromCert(&issuer.TLS.Certificates[0])))
	conn := Must(grpc.NewClient("regfast:///web", regfastgrpc.WithResolver(client),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}))))
	defer conn.Close()
	var p peer.Peer
	Must(call(ctx, conn, "key", grpc.WaitForReady(true), grpc.Peer(&p)))
	if name := p.AuthInfo.(credentials.TLSInfo).State.ServerName; name != "web" {
		t.Errorf("got the server name %q", name)
	}
}

func TestConnectionsHaveALimitOnSilence(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	servePlain(t, client, "a")
	for want, options := range map[int][]grpc.DialOption{
		30_000: nil,
		77_000: {grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: time.Hour, Timeout: 77 * time.Second})},
	} {
		var socket atomic.Pointer[net.TCPConn]
		dialer := grpc.WithContextDialer(func(_ context.Context, addr string) (net.Conn, error) {
			socket.Store(Must(net.Dial("tcp", addr)).(*net.TCPConn))
			return socket.Load(), nil
		})
		openStream(ctx, dial(t, client, append(options, dialer)...))
		Check(Must(socket.Load().SyscallConn()).Control(func(fd uintptr) {
			if got := Must(unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)); got != want {
				t.Errorf("got %d ms, want %d", got, want)
			}
		}))
	}
}

func TestSilentConnectionIsReplaced(t *testing.T) {
	if !*isSlow {
		t.Skip("it takes 30 seconds, and needs -slow")
	}
	ctx, client := begin(t), Start(t, 1).Client()
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	a, busy := servePlain(t, client, "a"), dial(t, client)
	openStream(ctx, busy)
	quiet := openStream(ctx, dial(t, client))
	time.Sleep(time.Second) // the server would retransmit what is not acknowledged yet
	a.listener.DropAccepted()
	_, err := call(ctx, busy, "key")
	wantStatus(t, err, codes.Unavailable, "timed out")
	Must(call(ctx, busy, "key"))
	_, err = quiet.Recv()
	wantStatus(t, err, codes.Unavailable, "timed out")
}

// forward passes connections on to addr, and counts those that are open.
func forward(t *testing.T, addr string, open *atomic.Int64) string {
	listener := Listen(t, NewIP()+":0")
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			open.Add(1)
			out := Must(net.Dial("tcp", addr))
			go io.Copy(in, out)
			go func() {
				io.Copy(out, in)
				out.Close()
				in.Close()
				open.Add(-1)
			}()
		}
	}()
	return listener.Addr().String()
}

func TestClosedChannelsReleaseTheirWatch(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	servePlain(t, cluster.Client(), "a")
	var open atomic.Int64
	cluster.Options.NoDiscovery = true
	client := cluster.Client(forward(t, cluster.Addrs[0], &open))
	first, second := dial(t, client), dial(t, client)
	for _, conn := range []*grpc.ClientConn{first, second} {
		Must(call(ctx, conn, "key", grpc.WaitForReady(true)))
	}
	first.Close()
	Must(call(ctx, second, "key"))
	second.Close()
	Until(t, "no connection to the registry is left", func() bool { return open.Load() == 0 })
}
