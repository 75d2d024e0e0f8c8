// SPDX-License-Identifier: MIT

package regfast

// This file follows an HTTP request at an exclusive member, so that a move neither overtakes it nor fakes its success.

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// An exchange is the response writer of an admitted request.
type exchange struct {
	admittedWriter
	admission Admission
	cancel    context.CancelCauseFunc // of the handler's context
	grace     time.Duration
	isGet     bool

	mu          sync.Mutex
	isStream    bool
	status      int // 0 until the reply has begun
	hasBody     bool
	hasMoved    bool // the handler has been told ErrKeyMoved
	isCut       bool // its reply may be incomplete: it had begun by then, or is for a GET
	hasReturned bool
	conn        net.Conn // hijacked, and not closed yet
	isHijacked  bool
}

// isUpgrade ignores the upgrades to HTTP/2 and TLS, which common clients offer with every ordinary request.
func isUpgrade(header http.Header) bool {
	upgrade := header.Get("Upgrade")
	return upgrade != "" && !strings.HasPrefix(upgrade, "h2c") && !strings.HasPrefix(upgrade, "TLS/")
}

func (r *Registration) serveExclusive(w admittedWriter, request *http.Request, key string, next http.Handler) (err error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	defer cancel(nil)
	x := &exchange{admittedWriter: w, cancel: cancel, grace: r.exclusive.grace, isGet: request.Method == http.MethodGet, isStream: isUpgrade(request.Header)}
	if x.admission, err = r.exclusive.await(ctx, key, nil, &admitted{cancel: x.stop, isStream: x.isStream}); err != nil {
		return err
	}
	r.Served(key, 1)
	defer x.end(func() { x.hasReturned = true })
	next.ServeHTTP(x, request.WithContext(ctx))
	x.failIfCut()
	return nil
}

// end records an event, and releases the key once the handler has returned and any hijacked connection is closed.
func (x *exchange) end(record func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if record(); x.hasReturned && x.conn == nil {
		x.admission.Release()
	}
}

// stop is called with ErrKeyMoved when the key has to move, and with nil by the release.
func (x *exchange) stop(cause error) {
	if cause == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hasMoved, x.isCut = true, x.status != 0
	x.cancel(cause)
	delay := 3 * x.grace // its reply may acknowledge a write, so it gets more time than a stream
	if x.hasReturned {
		delay = 0
	} else if x.isStream {
		delay = x.grace
	}
	time.AfterFunc(delay, x.interrupt)
}

// interrupt fails the reads and writes. A context does not end those, so a silent client would keep its key from moving.
func (x *exchange) interrupt() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.conn != nil {
		x.conn.Close() // a WebSocket library would replace a deadline
	} else if !x.hasReturned {
		control := http.NewResponseController(x.ResponseWriter)
		_ = control.SetWriteDeadline(time.Now()) // without support for deadlines, the key waits
		_ = control.SetReadDeadline(time.Now())
	}
}

// failIfCut keeps a reply that a move has ended from looking like a success.
func (x *exchange) failIfCut() {
	x.mu.Lock()
	isAffected, status, isCut, hasBody := x.hasMoved && !x.isHijacked, x.status, x.isCut, x.hasBody
	x.mu.Unlock()
	switch {
	case !isAffected || status >= http.StatusMultipleChoices:
	case status == 0:
		x.Header().Set("Cache-Control", "no-store")
		http.Error(x, "regfast: the key has moved during the request, which may have had effects", http.StatusServiceUnavailable)
	case isCut && hasBody:
		x.Flush()
		x.abort()
	case isCut || status == http.StatusOK && !hasBody: // frameworks set that status if a handler has set none
		x.abort()
	}
}

// abort also fails all further writes, because an outer middleware may recover from the panic.
func (x *exchange) abort() {
	_ = http.NewResponseController(x.ResponseWriter).SetWriteDeadline(time.Unix(1, 0))
	panic(http.ErrAbortHandler)
}

// observe notes a part of the reply. The first one decides whether the request is a stream.
func (x *exchange) observe(status int, hasBody bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.hasBody = x.hasBody || hasBody
	if x.status != 0 || status < http.StatusOK || x.hasReturned {
		return
	}
	x.status, x.isCut = status, x.hasMoved && x.isGet
	if x.isGet && strings.HasPrefix(strings.ToLower(x.Header().Get("Content-Type")), "text/event-stream") {
		x.isStream = true
		x.admission.gate.markStream(x.admission.request)
	}
}

func (x *exchange) WriteHeader(status int) {
	x.observe(status, false)
	x.admittedWriter.WriteHeader(status)
}

func (x *exchange) Write(p []byte) (int, error) {
	x.observe(http.StatusOK, len(p) > 0)
	return x.admittedWriter.Write(p)
}

func (x *exchange) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{x}, r) }

func (x *exchange) Flush() { _ = x.FlushError() }

func (x *exchange) FlushError() error {
	x.observe(http.StatusOK, false)
	return x.admittedWriter.FlushError()
}

func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := x.admittedWriter.Hijack()
	if err != nil {
		return nil, nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.conn, x.isHijacked = conn, true
	if x.hasMoved { // the first interruption may have passed
		time.AfterFunc(x.grace, x.interrupt)
	}
	return hijackedConn{conn, x}, buffers, nil
}

// A hijackedConn keeps its key, because a handler may leave it to other goroutines and return.
type hijackedConn struct {
	net.Conn
	exchange *exchange
}

func (c hijackedConn) Close() error {
	defer c.exchange.end(func() { c.exchange.conn = nil })
	return c.Conn.Close()
}

// CloseWrite lets a reverse proxy pass a half-close on.
func (c hijackedConn) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return errors.ErrUnsupported
}
