// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// slowDial is how long a request waits for a connection before it starts to follow its key. A connection
// that arrives just as its request is canceled may still carry it, so quick dials are left alone.
const slowDial = 100 * time.Millisecond

var errMoved = errors.New("regfast: the key has moved to another member")

// An attempt sends a request to one member. Its context ends when that member fails, or when the key
// moves while the request has no connection.
type attempt struct {
	route
	ctx    context.Context
	cancel context.CancelCauseFunc
	// body is nil unless the request has a body without GetBody.
	body *streamedBody

	mu sync.Mutex
	// isDialing is set while nothing has been sent, or net/http has itself decided to send the request again.
	isDialing bool
	// dialTimer starts followKey if the dial is slow.
	dialTimer *time.Timer
	// upgraded is the connection after a reply with the status 101. No context closes it.
	upgraded io.Closer
}

type attemptKey struct{}

func newAttempt(ctx context.Context, r route) *attempt {
	a := &attempt{route: r}
	a.ctx, a.cancel = context.WithCancelCause(ctx)
	return a
}

// send returns a response whose body also ends when the member fails. body replaces that of the request.
func (a *attempt) send(base http.RoundTripper, request *http.Request, body io.ReadCloser) (*http.Response, error) {
	// Connections are pooled by URL, so a dialer could not choose the owner.
	routed := request.Clone(a.trace(base, request))
	if routed.Host == "" {
		routed.Host = request.URL.Host
	}
	routed.URL.Host = a.Addr
	if routed.Header == nil {
		routed.Header = http.Header{}
	}
	routed.Header.Set(MemberHeader, MemberName(a.watch.replica.group, a.ID))
	routed.Body = body
	if hasBody(request) && request.GetBody == nil {
		a.body = &streamedBody{ReadCloser: body, attempt: a}
		routed.Body = a.body
	}
	stopWaiting := a.watch.AfterFailure(a.ID, a.Addr, a.fail)
	detach := context.AfterFunc(a.ctx, stopWaiting)

	response, err := base.RoundTrip(routed)
	if err != nil {
		err = a.explain(err)
		a.cancel(nil)
		return nil, err
	}
	response.Request = request
	response.Body = a.wrapResponseBody(response.Body, detach, stopWaiting)
	return response, nil
}

// wrapResponseBody returns a body whose end also ends the attempt. stopWaiting ends the wait for the
// member's failure, and detach keeps the end of the attempt's context from calling stopWaiting.
func (a *attempt) wrapResponseBody(body io.ReadCloser, detach func() bool, stopWaiting func()) io.ReadCloser {
	if body == nil || body == http.NoBody {
		a.cancel(nil)
		return body
	}
	conn, isUpgraded := body.(io.ReadWriteCloser)
	if !isUpgraded {
		return &responseBody{body, a, detach, stopWaiting}
	}
	detach()
	a.mu.Lock()
	a.upgraded = conn
	a.mu.Unlock()
	if a.ctx.Err() != nil {
		// The member may have failed before the connection was recorded.
		conn.Close()
	}
	return &upgradedBody{conn, a, stopWaiting}
}

// trace returns the context of the routed request. Its hooks show whether the request has a connection.
// A Base that calls no hooks never counts as dialing.
func (a *attempt) trace(base http.RoundTripper, request *http.Request) context.Context {
	return httptrace.WithClientTrace(context.WithValue(a.ctx, attemptKey{}, a), &httptrace.ClientTrace{
		GetConn: func(peer string) {
			a.setDialing(true)
			if peer != a.Addr && isEnvironmentProxy(request.URL.Scheme, a.Addr, peer) {
				a.cancel(proxyError(a.Addr, peer))
			}
		},
		GotConn: func(info httptrace.GotConnInfo) {
			a.setDialing(false)
			if errors.Is(context.Cause(a.ctx), errMoved) {
				isWithheld := withhold(base, info.Conn)
				if isWithheld {
					a.setDialing(true)
				}
			}
			if errors.Is(context.Cause(a.ctx), errProxy) {
				// net/http would still write the request to an idle connection.
				info.Conn.Close()
			}
		},
	})
}

// withhold keeps a canceled request from the connection that it has just got, and reports whether it could.
// HTTP/2 looks at the context once more. HTTP/1 does not, but has the connection to itself.
func withhold(base http.RoundTripper, conn net.Conn) bool {
	if secured, ok := conn.(*tls.Conn); ok && secured.ConnectionState().NegotiatedProtocol == "h2" {
		return true
	}
	transport, ok := base.(*http.Transport)
	if !ok {
		return false
	}
	if transport.Protocols != nil && transport.Protocols.UnencryptedHTTP2() {
		return false
	}
	conn.Close()
	return true
}

func (a *attempt) setDialing(isDialing bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isDialing = isDialing
	if a.dialTimer != nil {
		a.dialTimer.Stop()
	}
	if isDialing {
		a.dialTimer = time.AfterFunc(slowDial, a.followKey)
	}
}

func (a *attempt) isUnsent() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isDialing
}

// followKey cancels the attempt if the key moves before there is a connection.
func (a *attempt) followKey() {
	hasMoved := a.awaitMove(a.ctx)
	if !hasMoved {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isDialing {
		a.cancel(errMoved)
	}
}

// fail ends the attempt because its member is listed as failed.
func (a *attempt) fail(cause error) {
	a.cancel(cause)
	a.mu.Lock()
	upgraded := a.upgraded
	a.mu.Unlock()
	if upgraded != nil {
		upgraded.Close()
	}
	if a.body != nil {
		// net/http does not return while a Read of the body is in progress.
		a.body.Close()
	}
}

// abandoned returns the reason if the transport itself has ended the attempt, and otherwise nil.
func (a *attempt) abandoned() error {
	cause := context.Cause(a.ctx)
	if errors.Is(cause, ErrMemberFailed) || errors.Is(cause, errMoved) || errors.Is(cause, errProxy) {
		return cause
	}
	return nil
}

// explain replaces an error that is only the effect of abandoning the attempt.
func (a *attempt) explain(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	if cause := a.abandoned(); cause != nil {
		return cause
	}
	return err
}

// dialMember connects to a member, and gives up when the attempt is abandoned. net/http lets a dial outlive
// its request, so dials to a dead host would otherwise pile up.
func dialMember(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok {
		stop := context.AfterFunc(a.ctx, func() {
			if a.abandoned() != nil {
				cancel()
			}
		})
		defer stop()
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// A streamedBody is a request body that can be read only once. It stays open after a failed dial, so that
// the next attempt can send it.
type streamedBody struct {
	io.ReadCloser
	attempt  *attempt
	isRead   atomic.Bool
	isClosed atomic.Bool
}

func (b *streamedBody) Read(p []byte) (int, error) {
	b.isRead.Store(true)
	return b.ReadCloser.Read(p)
}

func (b *streamedBody) Close() error {
	if b.attempt.isUnsent() {
		return nil
	}
	return b.release()
}

// release closes the underlying body once.
func (b *streamedBody) release() error {
	wasClosed := b.isClosed.Swap(true)
	if wasClosed {
		return nil
	}
	return b.ReadCloser.Close()
}

// isIntact reports whether another attempt can still send the whole body.
func (b *streamedBody) isIntact() bool {
	return b.attempt.isUnsent() && !b.isRead.Load() && !b.isClosed.Load()
}

// A responseBody ends its attempt when it has been read or closed.
type responseBody struct {
	io.ReadCloser
	attempt     *attempt
	detach      func() bool
	stopWaiting func()
}

// end ends the attempt. It calls stopWaiting directly, because the end of the context would start a goroutine
// for that.
func (b *responseBody) end() {
	isDetached := b.detach()
	if isDetached {
		b.stopWaiting()
	}
	b.attempt.cancel(nil)
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	err = b.attempt.explain(err)
	if err != nil {
		b.end()
	}
	return n, err
}

func (b *responseBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// An upgradedBody is a connection, such as a WebSocket. It outlives the context of its request.
type upgradedBody struct {
	conn        io.ReadWriteCloser
	attempt     *attempt
	stopWaiting func()
}

func (b *upgradedBody) Read(p []byte) (int, error) {
	n, err := b.conn.Read(p)
	return n, b.attempt.explain(err)
}

func (b *upgradedBody) Write(p []byte) (int, error) {
	n, err := b.conn.Write(p)
	return n, b.attempt.explain(err)
}

// CloseWrite lets [net/http/httputil.ReverseProxy] pass on a half-close.
func (b *upgradedBody) CloseWrite() error {
	if conn, ok := b.conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return fmt.Errorf("CloseWrite: %w", http.ErrNotSupported)
}

func (b *upgradedBody) Close() error {
	b.stopWaiting()
	b.attempt.cancel(nil)
	return b.conn.Close()
}
