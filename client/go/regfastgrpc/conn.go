// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/credentials"

	"regfast"
)

// A bundle has the channel's own credentials, and ties each connection that they secure to a member.
// A balancer can shut a connection down only gracefully, which leaves its calls waiting at a dead host.
// The handshake is the one place where gRPC shows it the connection itself.
type bundle struct {
	transport credentials.TransportCredentials
	// perCall may be nil.
	perCall credentials.PerRPCCredentials
}

func newBundle(options balancer.BuildOptions, watch *regfast.Watch, m *regfast.Member) bundle {
	b := bundle{transport: options.DialCreds}
	if own := options.CredsBundle; own != nil {
		b = bundle{own.TransportCredentials(), own.PerRPCCredentials()}
	}
	b.transport = memberCredentials{b.transport, watch, m}
	return b
}

func (b bundle) TransportCredentials() credentials.TransportCredentials { return b.transport }

func (b bundle) PerRPCCredentials() credentials.PerRPCCredentials { return b.perCall }

func (b bundle) NewWithMode(string) (credentials.Bundle, error) { return b, nil }

// memberCredentials wraps each connection that it secures in a memberConn.
type memberCredentials struct {
	credentials.TransportCredentials
	watch  *regfast.Watch
	member *regfast.Member
}

func (c memberCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	limitSilence(raw)
	secured, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	conn := &memberConn{Conn: secured}
	conn.stopWaiting = c.watch.AfterFailure(c.member.ID, c.member.Addr, func(cause error) {
		conn.failure.Store(&cause)
		// Closing the TLS connection instead could wait for the peer.
		raw.Close()
	})
	return conn, info, nil
}

// A memberConn is closed when its member fails, and then gives that as the reason.
type memberConn struct {
	net.Conn
	stopWaiting func()
	failure     atomic.Pointer[error]
}

func (c *memberConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if cause := c.failure.Load(); err != nil && cause != nil {
		err = *cause
	}
	return n, err
}

func (c *memberConn) Close() error {
	c.stopWaiting()
	return c.Conn.Close()
}
