// SPDX-License-Identifier: MIT

package frontend

// This file bounds the connections of a port. It never stops accepting, because the next connection may belong to
// the handover. Instead it closes idle connections, which are all those without an admitted request.

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"regfast/cmd/regfast-proxy/internal/telemetry"
)

const (
	// While spare connections are left, a connection gets minIdleTime to send its next request.
	minIdleTime = time.Second

	// A header takes up to twenty times its size while net/http parses it. So only maxLargeHeaders idle connections
	// may have sent more than largeHeaderSize bytes.
	largeHeaderSize = 8 << 10
	maxLargeHeaders = 256
)

type listener struct {
	*net.TCPListener
	limits Limits

	mu    sync.Mutex
	count int
	// idle has a *conn for each idle connection, and largeHeaders has some of those. The oldest comes first.
	idle         list.List
	largeHeaders []*conn
}

type conn struct {
	*net.TCPConn
	listener *listener

	// The listener's mu guards the remaining fields.
	requests int
	isClosed bool
	// idleElement is nil unless the connection is idle.
	idleElement *list.Element
	idleSince   time.Time
	// headerBytes have been read since then.
	headerBytes int
}

func (l *listener) Accept() (net.Conn, error) {
	socket, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	c := &conn{TCPConn: socket, listener: l}
	evicted := l.add(c)
	if evicted != nil {
		evicted.Close()
		telemetry.WarnAtOnset("idle connections are closed, because the limit is reached; see -max-connections",
			"addr", l.Addr(), "limit", l.limits.Requests)
	}
	return c, nil
}

// add returns the connection that must be closed to make room, or nil.
func (l *listener) add(c *conn) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	c.markIdle()
	oldest := l.idle.Front().Value.(*conn)
	limit := l.limits.Requests
	if time.Since(oldest.idleSince) < minIdleTime {
		limit += l.limits.Spare
	}
	if l.count <= limit {
		return nil
	}
	return oldest
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	evicted := c.countHeaderBytes(n)
	if evicted != nil {
		evicted.Close()
		telemetry.WarnAtOnset("connections are closed, because too many are sending large headers", "limit", maxLargeHeaders)
	}
	return n, err
}

// countHeaderBytes returns the connection that must be closed to make room, or nil.
func (c *conn) countHeaderBytes(n int) *conn {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.idleElement == nil || c.headerBytes > largeHeaderSize {
		return nil
	}
	c.headerBytes += n
	if c.headerBytes > largeHeaderSize {
		l.largeHeaders = append(l.largeHeaders, c)
	}
	if len(l.largeHeaders) <= maxLargeHeaders {
		return nil
	}
	oldest := l.largeHeaders[0]
	oldest.unmarkIdle()
	return oldest
}

func (c *conn) Close() error {
	c.listener.mu.Lock()
	if !c.isClosed {
		c.isClosed = true
		c.listener.count--
		c.unmarkIdle()
	}
	c.listener.mu.Unlock()
	return c.TCPConn.Close()
}

func (c *conn) addRequests(change int) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.requests += change
	c.unmarkIdle()
	if c.requests == 0 && !c.isClosed {
		c.markIdle()
	}
}

// markIdle needs the listener's mu.
func (c *conn) markIdle() {
	c.idleElement = c.listener.idle.PushBack(c)
	c.idleSince = time.Now()
	c.headerBytes = 0
}

// unmarkIdle needs the listener's mu.
func (c *conn) unmarkIdle() {
	if c.idleElement == nil {
		return
	}
	l := c.listener
	l.idle.Remove(c.idleElement)
	c.idleElement = nil
	if c.headerBytes > largeHeaderSize {
		l.largeHeaders = slices.DeleteFunc(l.largeHeaders, func(other *conn) bool { return other == c })
	}
}

type connKey struct{}

func withConn(ctx context.Context, accepted net.Conn) context.Context {
	if secured, ok := accepted.(*tls.Conn); ok {
		accepted = secured.NetConn()
	}
	return context.WithValue(ctx, connKey{}, accepted)
}

// KeepConnection calls serve, and keeps the request's connection from being closed as idle meanwhile.
// The number of such calls must be bounded.
func KeepConnection(r *http.Request, serve func()) {
	c := r.Context().Value(connKey{}).(*conn)
	c.addRequests(1)
	defer c.addRequests(-1)
	serve()
}
