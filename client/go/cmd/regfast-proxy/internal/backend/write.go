// SPDX-License-Identifier: MIT

package backend

// This file sends the requests that may write. Most servers run a handler to its end even if its connection
// is closed, so only the server's reply or its close shows that such a request has ended.

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/cmd/regfast-proxy/internal/wait"
)

// MayWrite reports whether requests with a method need a [WriteForwarder].
func MayWrite(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}

// A WriteForwarder passes requests to the server, and never abandons one before its reply has begun.
type WriteForwarder struct {
	// CutReplies counts the replies that were closed while the server was still sending them.
	CutReplies atomic.Uint64
	// Abandoned counts the requests that wait for the server, although their clients no longer do.
	Abandoned atomic.Int64

	// stuck maps each stuck *exchange to its key.
	stuck sync.Map

	proxy           *httputil.ReverseProxy
	transport       *http.Transport
	timeout         time.Duration
	handoverTimeout time.Duration
}

// NewWriteForwarder uses all of proxy except its transport. After the timeout, only the client stops waiting.
func NewWriteForwarder(proxy *httputil.ReverseProxy, timeout, handoverTimeout time.Duration, maxIdle int) *WriteForwarder {
	transport := forward.NewTransport(0, maxIdle)
	transport.DialContext = dialServerConn
	return &WriteForwarder{proxy: proxy, transport: transport, timeout: timeout, handoverTimeout: handoverTimeout}
}

// StuckKeys returns the key of each request that the server has not answered within the timeout after its client
// has stopped waiting. Such a key cannot move.
func (f *WriteForwarder) StuckKeys() (stuck []string) {
	for _, key := range f.stuck.Range {
		stuck = append(stuck, key.(string))
	}
	return stuck
}

// Serve forwards a request, and calls release once when the server has finished with it. That may be before or after
// the client has finished. Serve waits for both, so that the request counts toward the limits until then.
//
// When moveCtx ends, an unfinished upload is half-closed, and a reply that has begun is closed.
func (f *WriteForwarder) Serve(moveCtx context.Context, w http.ResponseWriter, r *http.Request, release func()) {
	x := &exchange{
		WriteForwarder: f,
		replied:        make(chan struct{}),
		ended:          make(chan struct{}),
		client:         w,
		release:        release,
	}
	x.limitCtx, x.expire = context.WithCancel(moveCtx)
	defer x.expire()

	clientCtx, endClient := context.WithCancel(r.Context())
	// These calls are deferred because the proxy panics to abort a reply.
	defer x.awaitServer(r)
	defer endClient()
	proxy := *f.proxy
	proxy.Transport = x
	proxy.ErrorHandler = x.replyToError
	proxy.ServeHTTP(w, r.WithContext(clientCtx))
}

// An exchange is the transport of one request.
type exchange struct {
	*WriteForwarder
	client  http.ResponseWriter
	release func()
	// limitCtx ends when the upload and the reply have had their time.
	limitCtx context.Context
	expire   context.CancelFunc

	isSent bool
	// isAbandoned says that the client has got an error while the server was still working.
	isAbandoned bool
	// replied is closed once response and err are set, and ended after the release.
	replied, ended chan struct{}
	response       *http.Response
	err            error
}

func (x *exchange) replyToError(w http.ResponseWriter, r *http.Request, err error) {
	// The next request on the client's connection would have to wait for this handler. RoundTrip cannot set the
	// header, because the proxy may be writing an informational reply at the same time.
	if x.isAbandoned {
		w.Header().Set("Connection", "close")
	}
	x.proxy.ErrorHandler(w, r, err)
}

// RoundTrip returns when the reply begins, or the client stops waiting for it.
func (x *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	// As for other requests, the time limit begins when the body has been sent.
	timer := time.NewTimer(x.timeout)
	timer.Stop()
	trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { timer.Reset(x.timeout) }}
	x.isSent = true
	go x.run(r, trace)
	select {
	case <-x.replied:
		return x.response, x.err
	case <-r.Context().Done():
	case <-timer.C:
	}
	x.isAbandoned = true
	return nil, os.ErrDeadlineExceeded
}

// run follows the request at the server, whatever its client does.
func (x *exchange) run(r *http.Request, trace *httptrace.ClientTrace) {
	defer close(x.ended)
	defer x.release()
	replyCtx, endReply := context.WithCancel(context.WithoutCancel(r.Context()))
	defer endReply()
	x.response, x.err = x.send(replyCtx, r, trace)
	if x.err != nil {
		close(x.replied)
		return
	}
	body := x.response.Body
	defer body.Close()
	x.response.Body = io.NopCloser(replyBody{body, endReply})
	close(x.replied)
	x.limitReply(replyCtx, r.Context())
	endReply()
}

func (x *exchange) send(ctx context.Context, r *http.Request, trace *httptrace.ClientTrace) (*http.Response, error) {
	body := r.Body
	// A buffered body stays readable after its client has departed, because closing it has no effect.
	if body != nil && r.GetBody == nil {
		streamed := newHalfClosingBody(x.limitCtx, r)
		trace.GotConn = func(info httptrace.GotConnInfo) { streamed.conn = info.Conn.(*serverConn) }
		body = streamed
	}
	out := r.WithContext(httptrace.WithClientTrace(ctx, trace))
	out.Body = body
	response, err := x.transport.RoundTrip(out)
	if err != nil && x.limitCtx.Err() != nil {
		return nil, regfast.ErrKeyMoved
	}
	return response, err
}

// limitReply returns when the reply has ended, or must be closed.
func (x *exchange) limitReply(replyCtx, clientCtx context.Context) {
	// An endless stream must not keep its connection for ever after its client has gone.
	stopFollowing := context.AfterFunc(clientCtx, func() {
		wait.Sleep(replyCtx, max(x.timeout, x.handoverTimeout))
		x.expire()
	})
	defer stopFollowing()
	// A reply that begins late still gets a moment, because it may confirm a write.
	wait.Sleep(replyCtx, x.handoverTimeout/10)
	select {
	case <-replyCtx.Done():
	case <-x.limitCtx.Done():
	}
	if replyCtx.Err() == nil {
		x.CutReplies.Add(1)
		telemetry.WarnRarely("a long reply was closed, because its key has to move or its client has gone; see -handover-timeout")
	}
}

// awaitServer discards the part of the reply that the client has not taken.
func (x *exchange) awaitServer(r *http.Request) {
	if !x.isSent {
		x.release()
		return
	}
	if x.isAbandoned {
		x.Abandoned.Add(1)
		defer x.Abandoned.Add(-1)
		_ = http.NewResponseController(x.client).Flush()
		x.awaitLateReply(r)
	}
	if x.err == nil {
		_, _ = io.Copy(io.Discard, x.response.Body)
	}
	<-x.ended
}

// awaitLateReply waits without a limit, but reports the request as stuck after the timeout.
func (x *exchange) awaitLateReply(r *http.Request) {
	select {
	case <-x.replied:
		return
	case <-time.After(x.timeout):
	}
	slog.Warn("the server has not answered a request whose client has gone, so its key cannot move; give the handler a time limit",
		"method", r.Method, "path", fmt.Sprintf("%.*s", keys.MaxSize, r.URL.Path), "key", keys.Of(r))
	x.stuck.Store(x, keys.Of(r))
	defer x.stuck.Delete(x)
	<-x.replied
}

// A replyBody reports its end.
type replyBody struct {
	source io.Reader
	onEnd  func()
}

func (b replyBody) Read(p []byte) (int, error) {
	n, err := b.source.Read(p)
	if err != nil {
		b.onEnd()
	}
	return n, err
}

// A halfClosingBody is passed on as it arrives. If it breaks off, the server gets a half-close.
type halfClosingBody struct {
	// A read from a pipe can be interrupted without harm to the client's connection.
	*io.PipeReader
	conn *serverConn
	// remaining counts the bytes that are still to come. It is negative for a chunked body.
	remaining int64
}

// newHalfClosingBody returns a body that breaks off when ctx ends.
func newHalfClosingBody(ctx context.Context, r *http.Request) *halfClosingBody {
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(regfast.ErrKeyMoved) })
	go func() {
		_, err := io.Copy(writer, r.Body)
		writer.CloseWithError(err)
	}()
	return &halfClosingBody{PipeReader: reader, remaining: r.ContentLength}
}

func (b *halfClosingBody) Read(p []byte) (int, error) {
	// A complete request must get no half-close, because some servers then close although their handler goes on.
	if b.remaining == 0 {
		return 0, io.EOF
	}
	n, err := b.PipeReader.Read(p)
	b.remaining -= int64(n)
	if err == nil || err == io.EOF {
		return n, err
	}
	_ = b.conn.CloseWrite()
	// net/http would close the connection as soon as it got the error.
	<-b.conn.closed
	return 0, err
}

// A serverConn reports when net/http closes it, which follows the server's reply or its close.
type serverConn struct {
	*net.TCPConn
	closed    chan struct{}
	closeOnce sync.Once
}

func dialServerConn(_ context.Context, network, addr string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, addr, forward.ConnectTimeout)
	if err != nil {
		return nil, err
	}
	return &serverConn{TCPConn: conn.(*net.TCPConn), closed: make(chan struct{})}, nil
}

func (c *serverConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.TCPConn.Close()
}
