// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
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
// "http://web/cart", to the owner of its key. The Host header stays the same. Requests for other
// hosts, as after a redirect, go to [http.DefaultTransport]. Do not change its fields after first use.
type Transport struct {
	// Watch follows the group. It is required.
	Watch *Watch

	// Key returns the key of a request whose context has none from WithKey. If it is nil, such a
	// request fails with ErrInvalid.
	Key func(*http.Request) string

	// Base sends the requests to the members. The default uses no proxy, keeps idle connections to any
	// number of members, and expects the group's name in their certificates. In an [http.Transport] of
	// your own, set TLSClientConfig.ServerName, or it expects each member's address there.
	Base http.RoundTripper

	once        sync.Once
	defaultBase *http.Transport
}

func (t *Transport) base() http.RoundTripper {
	if t.Base != nil {
		return t.Base
	}
	t.once.Do(func() {
		t.defaultBase = &http.Transport{
			DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
			TLSClientConfig:     &tls.Config{ServerName: t.Watch.replica.group},
			TLSHandshakeTimeout: 10 * time.Second,
			ForceAttemptHTTP2:   true,
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     90 * time.Second,
		}
	})
	return t.defaultBase
}

// RoundTrip implements [http.RoundTripper]. It does not repeat a request at another member.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Hostname() != t.Watch.replica.group {
		return http.DefaultTransport.RoundTrip(request)
	}
	owner, err := t.match(request)
	if err != nil {
		if request.Body != nil {
			request.Body.Close()
		}
		return nil, err
	}
	// Connections are pooled by URL, so a dialer could not choose the owner.
	routed := request.Clone(request.Context())
	if routed.Host == "" {
		routed.Host = request.URL.Host
	}
	routed.URL.Host = owner.Addr
	response, err := t.base().RoundTrip(routed)
	if err == nil {
		response.Request = request
	}
	return response, err
}

func (t *Transport) match(request *http.Request) (Choice, error) {
	key, ok := KeyFromContext(request.Context())
	if !ok {
		if t.Key == nil {
			return Choice{}, fmt.Errorf("%w: the request has no key; use WithKey, or set Transport.Key", ErrInvalid)
		}
		key = t.Key(request)
	}
	return t.Watch.MatchWith(request.Context(), key, MatchOptionsFromContext(request.Context()))
}

// CloseIdleConnections closes the idle connections to members. [http.Client] calls it.
func (t *Transport) CloseIdleConnections() {
	if base, ok := t.base().(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}
