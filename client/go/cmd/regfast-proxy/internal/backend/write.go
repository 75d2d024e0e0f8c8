// SPDX-License-Identifier: MIT

package backend

// This file sends the requests that may write. Most servers run a handler to its end even if its connection
// is closed, so only the server's reply or its close shows that such a request has ended.

import (
	"context"
	"io"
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

// Serve forwards a request, and calls release once when the server has finished with it. That may be before or after
// the client has finished. Serve waits for both, so that the request counts toward the limits until then.
//
// keyServed must end when the request's key has to move. One handover timeout later, an unfinished upload is
// half-closed, and a reply that has begun is closed.
func (f *WriteForwarder) Serve(keyServed context.Context, w http.ResponseWriter, r *http.Request, release func()) {
	x := &write{
		WriteForwarder: f,
		replied:        make(chan struct{}),
		ended:          make(chan struct{}),
		client:         w,
		release:        release,
	}
	x.inTime, x.expire = context.WithCancel(context.Background())
	defer x.expire()
	stopFollowing := context.AfterFunc(keyServed, func() { x.expireAfter(f.handoverTimeout) })
	defer stopFollowing()

	clientWaits, endClient := context.WithCancel(r.Context())
	// These calls are deferred because the proxy panics to abort a reply.
	defer x.awaitServer()
	defer endClient()
	proxy := *f.proxy
	proxy.Transport = x
	proxy.ServeHTTP(w, r.WithContext(clientWaits))
}

// A write is the transport of one request.
type write struct {
	*WriteForwarder
	client  http.ResponseWriter
	release func()
	// inTime ends when the upload and the reply have had their time.
	inTime context.Context
	expire context.CancelFunc

	isSent bool
	// isAbandoned says that the client has got an error while the server was still working.
	isAbandoned bool
	// replied is closed once response and err are set, and ended after the release.
	replied, ended chan struct{}
	response       *http.Response
	err            error
}

func (x *write) expireAfter(delay time.Duration) {
	wait.Sleep(x.inTime, delay)
	x.expire()
}

// RoundTrip returns when the reply begins, or the client stops waiting for it.
func (x *write) RoundTrip(r *http.Request) (*http.Response, error) {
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
	// The next request on the client's connection would have to wait for this handler.
	x.client.Header().Set("Connection", "close")
	return nil, os.ErrDeadlineExceeded
}

// run follows the request at the server, whatever its client does.
func (x *write) run(r *http.Request, trace *httptrace.ClientTrace) {
	defer close(x.ended)
	defer x.release()
	replying, endReply := context.WithCancel(context.WithoutCancel(r.Context()))
	defer endReply()
	x.response, x.err = x.send(replying, r, trace)
	if x.err != nil {
		close(x.replied)
		return
	}
	body := x.response.Body
	defer body.Close()
	x.response.Body = io.NopCloser(replyBody{body, endReply})
	close(x.replied)
	x.limitReply(replying, r.Context())
	endReply()
}

func (x *write) send(ctx context.Context, r *http.Request, trace *httptrace.ClientTrace) (*http.Response, error) {
	body := r.Body
	if body != nil && r.GetBody != nil {
		// The proxy closes its reader when the client departs. The frontend's GetBody never fails.
		body, _ = r.GetBody()
	} else if body != nil {
		streamed := newUpload(x.inTime, r)
		trace.GotConn = func(info httptrace.GotConnInfo) { streamed.conn = info.Conn.(*serverConn) }
		body = streamed
	}
	out := r.WithContext(httptrace.WithClientTrace(ctx, trace))
	out.Body = body
	response, err := x.transport.RoundTrip(out)
	if err != nil && x.inTime.Err() != nil {
		return nil, regfast.ErrKeyMoved
	}
	return response, err
}

// limitReply returns when the reply has ended, or must be closed.
func (x *write) limitReply(replying, clientWaits context.Context) {
	// An endless stream must not keep its connection for ever after its client has gone.
	stopFollowing := context.AfterFunc(clientWaits, func() { x.expireAfter(max(x.timeout, x.handoverTimeout)) })
	defer stopFollowing()
	// A reply that begins late still gets a moment, because it may confirm a write.
	wait.Sleep(replying, x.handoverTimeout/10)
	select {
	case <-replying.Done():
	case <-x.inTime.Done():
	}
	if replying.Err() == nil {
		x.CutReplies.Add(1)
		telemetry.WarnRarely("a long reply was closed, because its key has to move or its client has gone; see -handover-timeout")
	}
}

// awaitServer discards the part of the reply that the client has not taken.
func (x *write) awaitServer() {
	if !x.isSent {
		x.release()
		return
	}
	if x.isAbandoned {
		_ = http.NewResponseController(x.client).Flush()
	}
	<-x.replied
	if x.err == nil {
		_, _ = io.Copy(io.Discard, x.response.Body)
	}
	<-x.ended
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

// An upload is a body that is passed on as it arrives. If it breaks off, the server gets a half-close.
type upload struct {
	// A read from a pipe can be interrupted without harm to the client's connection.
	*io.PipeReader
	conn *serverConn
	// remaining counts the bytes that are still to come. It is negative for a chunked body.
	remaining int64
}

// newUpload returns a body that breaks off when ctx ends.
func newUpload(ctx context.Context, r *http.Request) *upload {
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(regfast.ErrKeyMoved) })
	go func() {
		_, err := io.Copy(writer, r.Body)
		writer.CloseWithError(err)
	}()
	return &upload{PipeReader: reader, remaining: r.ContentLength}
}

func (u *upload) Read(p []byte) (int, error) {
	// A complete request must get no half-close, because some servers then close although their handler goes on.
	if u.remaining == 0 {
		return 0, io.EOF
	}
	n, err := u.PipeReader.Read(p)
	u.remaining -= int64(n)
	if err == nil || err == io.EOF {
		return n, err
	}
	_ = u.conn.CloseWrite()
	// net/http would close the connection as soon as it got the error.
	<-u.conn.closed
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
