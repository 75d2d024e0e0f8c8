// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

// overInterval is longer than the lifetime of a spare connection.
const overInterval = 11 * time.Second

// oneAttempt makes each connection of gRPC try only once, and without a time limit.
var oneAttempt = grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Hour, MaxDelay: time.Hour}})

// withDialer calls before with the number of each attempt to connect, from 1. An error makes the attempt fail.
func withDialer(before func(ctx context.Context, attempt int64) error) grpc.DialOption {
	var attempts atomic.Int64
	return grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if err := before(ctx, attempts.Add(1)); err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
}

func TestBackoffIsCappedAndCallsFailMeanwhile(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	servePlain(t, client, "a")
	var isRedialing, isRepaired atomic.Bool
	conn := dial(t, client, oneAttempt, grpc.WithDisableRetry(), withDialer(func(ctx context.Context, attempt int64) error {
		if attempt == 1 {
			return errors.New("no route")
		}
		isRedialing.Store(true)
		for !isRepaired.Load() && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		return nil
	}))
	served := make(chan error, 1)
	go func() {
		_, err := call(ctx, conn, "key", grpc.WaitForReady(true))
		served <- err
	}()
	Until(t, "the member is dialed again", isRedialing.Load)
	_, err := call(ctx, conn, "key")
	wantStatus(t, err, codes.Unavailable, "no route")
	isRepaired.Store(true)
	Check(<-served)
}

func TestUnansweredAttemptIsOvertakenAndEnded(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	servePlain(t, client, "a")
	var hasEnded atomic.Bool
	conn := dial(t, client, oneAttempt, withDialer(func(ctx context.Context, attempt int64) error {
		if attempt == 1 {
			<-ctx.Done()
			hasEnded.Store(true)
		}
		return nil
	}))
	conn.Connect()
	Until(t, "the first attempt has ended", hasEnded.Load)
	Must(call(ctx, conn, "key"))
}

func TestSlowAttemptOutlivesTheSpares(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	servePlain(t, client, "a")
	var hasEnded atomic.Bool
	hasSpare := make(chan bool)
	conn := dial(t, client, oneAttempt, withDialer(func(ctx context.Context, attempt int64) error {
		if attempt == 1 {
			<-hasSpare
			return nil
		}
		if attempt == 2 {
			close(hasSpare)
		}
		<-ctx.Done()
		hasEnded.Store(true)
		return nil
	}))
	conn.Connect()
	Until(t, "the channel is ready", func() bool { return conn.GetState() == connectivity.Ready })
	Until(t, "the spare has ended", hasEnded.Load)
	Must(call(ctx, conn, "key"))
}

func TestFailedHandshakeIsRepeated(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	servePlain(t, client, "a")
	AwaitRing(t, Must(client.Watch("web")), "a")
	var attempts atomic.Int64
	conn := Must(grpc.NewClient("regfast:///web", regfastgrpc.WithResolver(client), oneAttempt, grpc.WithDisableRetry(),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{})),
		withDialer(func(context.Context, int64) error {
			attempts.Add(1)
			return nil
		})))
	defer conn.Close()
	conn.Connect()
	Until(t, "the member is dialed again", func() bool { return attempts.Load() > 1 })
	_, err := call(ctx, conn, "key")
	wantStatus(t, err, codes.Unavailable, "handshake failed")
}

// This test is not parallel, so that no other channel is open.
func TestClosedChannelLeavesNoGoroutine(t *testing.T) {
	hasGoroutine := func() bool {
		var stacks strings.Builder
		Check(pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return strings.Contains(stacks.String(), "regfastgrpc/balancer.go")
	}
	conn := dial(t, Start(t, 1).Client())
	conn.Connect()
	Until(t, "the balancer runs", hasGoroutine)
	conn.Close()
	Until(t, "the balancer has ended", func() bool { return !hasGoroutine() })
}

func TestAttemptsEndWithTheMemberOrTheChannel(t *testing.T) {
	if !*isSlow {
		t.Skip("it takes over 20 seconds, and needs -slow")
	}
	t.Parallel()
	for name, end := range map[string]func(*Cluster, *regfast.Registration, *grpc.ClientConn){
		"failed":   func(cluster *Cluster, _ *regfast.Registration, _ *grpc.ClientConn) { cluster.Fail("a") },
		"draining": func(_ *Cluster, a *regfast.Registration, _ *grpc.ClientConn) { go a.Shutdown(t.Context()) },
		"left":     func(_ *Cluster, a *regfast.Registration, _ *grpc.ClientConn) { Check(a.Close()) },
		"closed":   func(_ *Cluster, _ *regfast.Registration, conn *grpc.ClientConn) { conn.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := Start(t, 1)
			a := Must(cluster.Client().Register(regfast.Service{Group: "web", ID: "a", Addr: NewIP() + ":1", DrainDelay: time.Hour}))
			var open atomic.Int64
			conn := dial(t, cluster.Client(), oneAttempt, withDialer(func(ctx context.Context, _ int64) error {
				open.Add(1)
				defer open.Add(-1)
				<-ctx.Done()
				return ctx.Err()
			}))
			conn.Connect()
			Until(t, "two attempts are open", func() bool { return open.Load() == 2 })
			end(cluster, a, conn)
			Until(t, "both attempts have ended", func() bool { return open.Load() == 0 })
			time.Sleep(overInterval)
			if open.Load() != 0 {
				t.Error("the member was dialed again")
			}
		})
	}
}
