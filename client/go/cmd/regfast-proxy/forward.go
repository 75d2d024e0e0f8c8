// SPDX-License-Identifier: MIT

package main

// This file has the path of a request that the router and the sidecar share.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"regfast"
)

const (
	reservedPath      = "/.regfast"
	misdirectedHeader = "Regfast-Misdirected"

	connectTimeout  = 5 * time.Second
	maxIdlePerHost  = 256
	copyBufferSize  = 32 << 10
	warningInterval = 10 * time.Second
)

// Servers believe these headers because only a proxy should set them.
var (
	forwardingHeaders      = []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}
	reservedHeaderPrefixes = []string{"regfast-", "x-forwarded-", "forwarded", "x-real-ip", "x-original-url", "x-rewrite-url"}
)

// An entrance checks each request and finds its key, which next gets by keyOf.
type entrance struct {
	*options
	buffers bodyBuffers
	next    http.Handler
}

func newEntrance(o *options, next http.Handler) *entrance {
	return &entrance{o, newBodyBuffers(o.bodyBuffer), next}
}

func (e *entrance) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength != 0 { // also for a refused request, whose body net/http discards
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(e.timeout))
	}
	switch {
	case r.Method == http.MethodConnect || !strings.HasPrefix(r.URL.Path, "/") || strings.Contains(r.RequestURI, "#"):
		reply(w, http.StatusBadRequest, "the request's target must be a path")
	case isReservedPath(r.URL.Path):
		reply(w, http.StatusNotFound, "this path is reserved")
	case r.ContentLength == 0:
		e.pass(w, r, nil)
	default:
		e.passWithBody(w, r)
	}
}

func (e *entrance) passWithBody(w http.ResponseWriter, original *http.Request) {
	r := original.WithContext(original.Context()) // net/http still needs the original body
	body, err := e.buffers.read(r)
	defer e.buffers.release(body)
	switch {
	case err == nil:
		makeRepeatable(r, body)
		e.pass(w, r, body)
	case errors.Is(err, os.ErrDeadlineExceeded):
		reply(w, http.StatusRequestTimeout, fmt.Sprintf("the body has not arrived within %v", e.timeout))
	case err != errBodyTooLarge && err != errBuffersFull:
		reply(w, http.StatusBadRequest, "the body is incomplete")
	case e.key.kind != "json":
		rest := newUpload(w, r, body, e.timeout)
		defer rest.Close()
		r.Body = rest
		e.pass(w, r, nil)
		if !rest.isComplete.Load() && r.ProtoMajor == 1 && r.Header.Get("Upgrade") == "" {
			linger(w)
		}
	case err == errBuffersFull:
		reply(w, http.StatusServiceUnavailable, err.Error())
	default:
		reply(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("a body with the key (%v) may have at most %d bytes", &e.key, e.bodyBuffer))
	}
}

func (e *entrance) pass(w http.ResponseWriter, r *http.Request, body []byte) {
	key, err := e.key.find(r, body)
	if err != nil {
		reply(w, http.StatusBadRequest, err.Error())
		return
	}
	if key != "" {
		r = r.WithContext(regfast.WithKey(r.Context(), key))
	}
	e.next.ServeHTTP(w, r)
}

// keyOf returns "" for a request that any member may serve.
func keyOf(r *http.Request) string {
	key, _ := regfast.KeyFromContext(r.Context())
	return key
}

// isReservedPath takes a decoded path. It allows for servers that ignore case, resolve dots, take a backslash
// for a slash, or decode twice.
func isReservedPath(path string) bool {
	hasPrefix := func(path string) bool {
		return strings.Contains(strings.ToLower(strings.ReplaceAll(path, `\`, "/")), reservedPath)
	}
	decoded, _ := url.PathUnescape(path) // it is empty after an error
	return hasPrefix(path) || hasPrefix(decoded)
}

// isReservedHeader allows for servers that take an underscore for a hyphen.
func isReservedHeader(name string) bool {
	if strings.EqualFold(name, "Regfast-Key") { // clients name their key in it
		return false
	}
	name = strings.ReplaceAll(name, "_", "-")
	return slices.ContainsFunc(reservedHeaderPrefixes, func(prefix string) bool {
		return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
	})
}

// rewrite prepares the request for the next hop.
func (o *options) rewrite(r *httputil.ProxyRequest, scheme, host string) {
	r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = scheme, host, r.In.URL.RawQuery
	r.Out.Trailer = nil
	header := r.Out.Header
	for name := range header {
		if isReservedHeader(name) || name == "Expect" {
			delete(header, name)
		}
	}
	// Another protocol could carry requests that no entrance has checked.
	if !strings.EqualFold(header.Get("Upgrade"), "websocket") {
		header.Del("Upgrade")
		header.Del("Connection")
	}
	if !o.isTrusted(r.In.RemoteAddr) {
		r.SetXForwarded()
		return
	}
	header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	r.SetXForwarded()
	for _, name := range forwardingHeaders {
		// A sidecar does not append the router's address, so that its server sees one proxy.
		if values := r.In.Header[name]; values != nil && (o.isSidecar || name != "X-Forwarded-For") {
			header[name] = values
		}
	}
}

func (o *options) isTrusted(remoteAddr string) bool {
	peer, _ := netip.ParseAddrPort(remoteAddr) // no network contains the zero value
	return slices.ContainsFunc(o.trustedProxies, func(network netip.Prefix) bool { return network.Contains(peer.Addr()) })
}

func (o *options) newTransport(idleTimeout time.Duration) *http.Transport {
	return &http.Transport{
		DialContext:           (&net.Dialer{Timeout: connectTimeout, Control: o.limitStalls}).DialContext,
		TLSClientConfig:       o.memberTLS,
		TLSHandshakeTimeout:   connectTimeout,
		ResponseHeaderTimeout: o.timeout,
		MaxIdleConnsPerHost:   maxIdlePerHost,
		IdleConnTimeout:       idleTimeout,
		DisableCompression:    true,
	}
}

func newReverseProxy(transport http.RoundTripper, rewrite func(*httputil.ProxyRequest), inspect func(*http.Response) error) http.Handler {
	return &httputil.ReverseProxy{
		Transport:      transport,
		Rewrite:        rewrite,
		ModifyResponse: inspect,
		ErrorHandler:   replyToError,
		ErrorLog:       log.New(io.Discard, "", 0), // it would log each stream that a move ends
		BufferPool:     &copyBuffers{sync.Pool{New: func() any { return new([copyBufferSize]byte) }}},
	}
}

type copyBuffers struct{ pool sync.Pool }

func (b *copyBuffers) Get() []byte       { return b.pool.Get().(*[copyBufferSize]byte)[:] }
func (b *copyBuffers) Put(buffer []byte) { b.pool.Put((*[copyBufferSize]byte)(buffer)) }

// replyToError names no address, because a visitor reads the reply.
func replyToError(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() == nil {
		warnRarely("a request has failed", "error", err)
	}
	switch {
	case errors.Is(context.Cause(r.Context()), regfast.ErrKeyMoved):
		reply(w, http.StatusServiceUnavailable, "the key has moved during the request, which may have had effects")
	case r.Context().Err() != nil:
		reply(w, http.StatusRequestTimeout, "the client has stalled, or has closed its connection")
	case errors.Is(err, regfast.ErrMisdirected):
		w.Header().Set("Retry-After", "1")
		reply(w, http.StatusServiceUnavailable, "the key is moving, and the request was not executed; retry")
	case errors.Is(err, regfast.ErrNotFound) || errors.Is(err, regfast.ErrUnavailable) || isRefusal(err):
		reply(w, http.StatusServiceUnavailable, "no server is known; retry")
	case os.IsTimeout(err):
		reply(w, http.StatusGatewayTimeout, "the server has not replied in time")
	default:
		reply(w, http.StatusBadGateway, "the connection to the server has failed")
	}
}

func reply(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, "regfast-proxy: "+text, status)
}

var warnings sync.Map // a *rate.Sometimes for each message

// warnRarely logs a constant message at most once in the warningInterval, so that visitors cannot fill the log.
func warnRarely(message string, args ...any) {
	limiter, _ := warnings.LoadOrStore(message, &rate.Sometimes{Interval: warningInterval})
	limiter.(*rate.Sometimes).Do(func() { slog.Warn(message, args...) })
}
