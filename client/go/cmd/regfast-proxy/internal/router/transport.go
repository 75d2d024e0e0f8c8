// SPDX-License-Identifier: MIT

package router

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/wait"
)

const (
	// A sidecar keeps idle connections for long, and a new one can cost a TLS handshake.
	sidecarIdleTimeout = 30 * time.Second
	redialInterval     = 200 * time.Millisecond
)

// A memberTransport sends requests to the members that have been chosen for them.
type memberTransport struct {
	watch                 *regfast.Watch
	toServers, toSidecars *http.Transport
	lastChoice            atomic.Pointer[transportChoice]
}

type transportChoice struct {
	snapshot  *regfast.Snapshot
	transport *http.Transport
}

// requestKey passes the context of a request to its dial, because net/http gives a dial only the values.
type requestKey struct{}

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

func newMemberTransport(c *frontend.Config, watch *regfast.Watch) *memberTransport {
	toServers := forward.NewTransport(c.Timeout, c.Limits.Spare)
	toServers.TLSClientConfig = c.Certificates.ClientConfig()
	toServers.DialContext = dialFunc(toServers.DialContext).untilAccepted
	toSidecars := toServers.Clone()
	toSidecars.IdleConnTimeout = sidecarIdleTimeout
	return &memberTransport{watch: watch, toServers: toServers, toSidecars: toSidecars}
}

func (t *memberTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := context.WithValue(r.Context(), requestKey{}, r.Context())
	return t.choose().RoundTrip(r.WithContext(ctx))
}

// choose returns the transport for sidecars if the ring has no other members.
func (t *memberTransport) choose() *http.Transport {
	snapshot := t.watch.Snapshot()
	if last := t.lastChoice.Load(); last != nil && last.snapshot == snapshot {
		return last.transport
	}
	isServer := func(m *regfast.Member) bool { return m.InRing && m.Meta[forward.SidecarMetaKey] == "" }
	transport := t.toSidecars
	if snapshot == nil || slices.ContainsFunc(snapshot.Members, isServer) {
		transport = t.toServers
	}
	t.lastChoice.Store(&transportChoice{snapshot, transport})
	return transport
}

// untilAccepted dials again after a refused connection, because the server may return. If the key moves first,
// regfast.Transport cancels the request, and sends it to the new owner.
func (dial dialFunc) untilAccepted(ctx context.Context, network, addr string) (net.Conn, error) {
	request := ctx.Value(requestKey{}).(context.Context)
	deadline := time.Now().Add(forward.ConnectTimeout)
	for {
		conn, err := dial(request, network, addr)
		if !errors.Is(err, syscall.ECONNREFUSED) || time.Now().After(deadline) {
			return conn, err
		}
		wait.Sleep(request, redialInterval)
	}
}
