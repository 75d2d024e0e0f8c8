// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

type contextKey struct{}

// WithKey returns a context whose HTTP requests and gRPC calls go to the owner of a key.
func WithKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, contextKey{}, key)
}

// KeyFromContext returns the key that [WithKey] has set, and whether there is one.
func KeyFromContext(ctx context.Context) (string, bool) {
	key, ok := ctx.Value(contextKey{}).(string)
	return key, ok
}

type optionsKey struct{}

// WithMatchOptions returns a context whose HTTP requests and gRPC calls stay in a zone, or are spread.
// The options are not sent, so the members must be set to accept such calls.
func WithMatchOptions(ctx context.Context, options MatchOptions) context.Context {
	return context.WithValue(ctx, optionsKey{}, options)
}

// MatchOptionsFromContext returns the options that [WithMatchOptions] has set, or the zero value.
func MatchOptionsFromContext(ctx context.Context) MatchOptions {
	options, _ := ctx.Value(optionsKey{}).(MatchOptions)
	return options
}

// A Transport is an [http.RoundTripper] that sends each request for the host GROUP, as in
// "http://web/cart", to the owner of its key. The Host header stays the same, and [MemberHeader] names
// the chosen member. Requests for other hosts, as after a redirect, go to [http.DefaultTransport]. Do not
// change its fields after first use.
//
// A request that is still waiting for a connection when its key moves goes to the new owner.
//
// When a member is listed as failed, its requests, response bodies and upgraded connections end with
// [ErrMemberFailed]. A request without a response goes to the new owner instead if net/http considers it
// idempotent: GET, HEAD, OPTIONS, TRACE, or any method with the header Idempotency-Key. Requests at a
// member that only drains, leaves or loses the key may finish. See [Watch.AfterFailure].
//
// A request that [Middleware] refuses is repeated, whatever its method, for up to the client's StaleAfter
// at each owner. After that, the caller gets the refusal. A body that has been sent is repeated only if the
// request has GetBody, which [http.NewRequest] sets for a body in memory.
type Transport struct {
	// Watch follows the group. It is required.
	Watch *Watch

	// Key returns the key of a request whose context has none from WithKey. If the result is empty, the
	// request goes to a random member, by weight. If Key is nil, such a request fails with ErrInvalid.
	Key func(*http.Request) string

	// Base sends the requests to the members. The default uses no proxy, keeps idle connections to any
	// number of members, expects the group's name in their certificates, and closes an HTTP/2 connection
	// that is silent for 30 seconds despite a ping. In an [http.Transport] of your own, set
	// TLSClientConfig.ServerName and HTTP2.SendPingTimeout for the last two.
	//
	// A request fails with ErrInvalid if Base would pass it to a proxy without a tunnel. An
	// [http.Transport] whose Proxy exempts the group's name, as by NO_PROXY, reaches the members directly.
	Base http.RoundTripper

	once sync.Once
	// direct is the default Base, or a copy of Base without its proxy. It is nil if neither is needed.
	direct *http.Transport
}

func (t *Transport) base() http.RoundTripper {
	t.once.Do(t.makeDirect)
	if t.Base != nil {
		return t.Base
	}
	return t.direct
}

func (t *Transport) makeDirect() {
	if base, ok := t.Base.(*http.Transport); ok && base.Proxy != nil {
		t.direct = base.Clone()
		t.direct.Proxy = nil
	} else if t.Base == nil {
		t.direct = &http.Transport{
			DialContext:         dialMember,
			TLSClientConfig:     &tls.Config{ServerName: t.Watch.replica.group},
			TLSHandshakeTimeout: 10 * time.Second,
			ForceAttemptHTTP2:   true,
			HTTP2:               &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 15 * time.Second},
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     90 * time.Second,
		}
	}
}

// maxDeliveries keeps a request that crashes its member from crashing the whole group. A refusal or a dial
// that ends is no delivery.
const maxDeliveries = 2

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Hostname() != t.Watch.replica.group {
		return http.DefaultTransport.RoundTrip(request)
	}
	r, err := t.newRoute(request)
	if err != nil {
		closeBody(request.Body)
		return nil, err
	}
	ctx := request.Context()
	body := request.Body
	var refusals refusals
	deliveries := 0
	for {
		r.Choice, err = t.Watch.MatchWith(ctx, r.key, r.options)
		if err != nil {
			closeBody(body)
			return nil, err
		}
		base, err := t.baseFor(request, r.Addr)
		if err != nil {
			closeBody(body)
			return nil, err
		}
		a := newAttempt(ctx, r)
		response, err := a.send(base, request, body)
		if err != nil {
			if !a.isUnsent() {
				deliveries++
			}
			if deliveries == maxDeliveries || !a.mayRepeat(request, err) {
				if a.body != nil {
					a.body.release()
				}
				return nil, err
			}
		} else {
			hasConsumedBody := a.body != nil
			if !isRefused(response) || hasConsumedBody {
				return response, nil
			}
			shouldRepeat := refusals.wait(ctx, r, response)
			if !shouldRepeat {
				return response, nil
			}
		}
		if hasBody(request) && request.GetBody != nil {
			body, err = request.GetBody()
			if err != nil {
				return nil, fmt.Errorf("regfast: cannot repeat the request: GetBody: %w", err)
			}
		}
	}
}

// mayRepeat reports whether a request should go to another member after an error.
func (a *attempt) mayRepeat(request *http.Request, err error) bool {
	if request.Context().Err() != nil {
		return false
	}
	if a.body != nil && !a.body.isIntact() {
		return false
	}
	if !a.isUnsent() {
		mayRunTwice := a.abandoned() != nil && isIdempotent(request)
		if !mayRunTwice {
			return false
		}
	}
	return errors.Is(err, errMoved) || a.hasMoved(request.Context())
}

// isIdempotent applies the rule by which net/http decides whether it may repeat a request.
func isIdempotent(request *http.Request) bool {
	_, hasKey := request.Header["Idempotency-Key"]
	_, hasOldKey := request.Header["X-Idempotency-Key"]
	return hasKey || hasOldKey || slices.Contains([]string{"", "GET", "HEAD", "OPTIONS", "TRACE"}, request.Method)
}

func hasBody(request *http.Request) bool { return request.Body != nil && request.Body != http.NoBody }

func closeBody(body io.Closer) {
	if body != nil {
		body.Close()
	}
}

// maxOwnersTried bounds the repetitions of a request whose key keeps moving.
const maxOwnersTried = 16

// refusals paces the repetitions of one request while its client and a member disagree about the owner.
type refusals struct {
	ownersTried int
	// ownerAddr is the latest owner to refuse the request. count and deadline start again with each owner.
	ownerAddr string
	count     int
	deadline  time.Time
}

// wait discards a refusal, and waits until either copy of the group may have caught up. It returns false,
// and leaves the response alone, once they have disagreed for longer than a current copy can lag.
func (f *refusals) wait(ctx context.Context, r route, response *http.Response) bool {
	// The request may have waited for its key at the previous owner, and that was no disagreement.
	hasNewOwner := f.ownerAddr != r.Addr && r.IsOwner && !r.options.Spread
	mayStartAgain := hasNewOwner && f.ownersTried < maxOwnersTried
	if f.count == 0 || mayStartAgain {
		f.ownersTried++
		f.ownerAddr = r.Addr
		f.count = 0
		f.deadline = time.Now().Add(r.watch.replica.client.options.StaleAfter)
	}
	left := time.Until(f.deadline)
	if left <= 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(left, backoff(f.count, 4*time.Millisecond, time.Second)))
	defer cancel()
	f.count++
	// Close drains the body only in the background, so the next attempt might need a new connection.
	_, _ = io.CopyN(io.Discard, response.Body, 4096)
	response.Body.Close()
	r.awaitMove(ctx)
	return true
}

// A route has the key of a request, and the member that was last chosen for it.
type route struct {
	Choice
	watch   *Watch
	key     string
	options MatchOptions
}

func (t *Transport) newRoute(request *http.Request) (route, error) {
	key, ok := KeyFromContext(request.Context())
	r := route{watch: t.Watch, key: key, options: MatchOptionsFromContext(request.Context())}
	if ok {
		return r, nil
	}
	if t.Key == nil {
		return r, fmt.Errorf("%w: the request has no key; use WithKey, or set Transport.Key", ErrInvalid)
	}
	r.key = t.Key(request)
	if r.key == "" {
		// A random key chooses a member in a way that respects weights and zones.
		r.key = strconv.FormatUint(rand.Uint64(), 36)
	}
	return r, nil
}

// hasMoved reports whether the key no longer leads to the chosen member.
func (r route) hasMoved(ctx context.Context) bool {
	if r.IsOwner {
		owner, err := r.watch.MatchWith(ctx, r.key, MatchOptions{Zone: r.options.Zone})
		if err != nil {
			return errors.Is(err, ErrNotFound)
		}
		return owner.Addr != r.Addr
	}
	// A hot key has no single member, and looking it up again would count as load.
	s := r.watch.Snapshot()
	if s == nil {
		return false
	}
	if m := s.Member(r.ID); m != nil {
		return !m.InRing || m.Addr != r.Addr
	}
	// Without a local ring, a registry has chosen the member, and may know more than the copy.
	return s.owners.ring != nil
}

// awaitMove reports whether the key has moved before ctx ended.
func (r route) awaitMove(ctx context.Context) bool {
	for changed := r.watch.Changed(); !r.hasMoved(ctx); changed = r.watch.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// CloseIdleConnections closes the idle connections to members. [http.Client] calls it.
func (t *Transport) CloseIdleConnections() {
	if base, ok := t.base().(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
	if t.direct != nil {
		t.direct.CloseIdleConnections()
	}
}
