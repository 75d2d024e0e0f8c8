// SPDX-License-Identifier: MIT

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"os/signal"
	"runtime"
	"syscall"

	"regfast"
)

// With a heap as small as a router's, the garbage collector would run every few hundred requests. Untouched
// memory spaces its runs out. A higher GOGC would also multiply the memory of many connections.
const ballastSize = 16 << 20

var errStopping = errors.New("it is stopping")

func runRouter(stop, abort context.Context, o *options, watch *regfast.Watch) error {
	signal.Ignore(syscall.SIGHUP) // tools send it after they have renewed a certificate
	defer runtime.KeepAlive(make([]byte, ballastSize))
	m := newMetrics(watch)
	server, err := o.serve(o.limitStreamStalls(m.instrument(newRouter(o, watch))))
	if err != nil {
		return err
	}
	defer server.Close()
	ready := func() error {
		if stop.Err() != nil {
			return errStopping
		}
		if watch.Snapshot() == nil {
			return fmt.Errorf("it has no copy of the group: %w", cmp.Or(watch.Err(), regfast.ErrUnavailable))
		}
		return nil
	}
	if err := o.serveStatus(m, ready); err != nil {
		return err
	}
	<-stop.Done()
	sleep(abort, o.service.DrainDelay)
	ctx, cancel := context.WithTimeout(abort, o.grace)
	defer cancel()
	if server.Shutdown(ctx) != nil {
		slog.Warn("closing the requests that are still in progress", "grace", o.grace)
	}
	return nil
}

func newRouter(o *options, watch *regfast.Watch) http.Handler {
	scheme := "http"
	if o.memberTLS != nil {
		scheme = "https"
	}
	host := net.JoinHostPort(o.service.Group, "0") // with a port, any name of a group is a URL's host name
	rewrite := func(r *httputil.ProxyRequest) { o.rewrite(r, scheme, host) }
	transport := &regfast.Transport{Watch: watch, Key: keyOf, Base: o.newTransport(memberIdleTimeout)}
	return newEntrance(o, newReverseProxy(transport, rewrite, failIfRefused))
}

// failIfRefused gets a refusal only if the transport cannot repeat the request, or has given up.
func failIfRefused(response *http.Response) error {
	if response.StatusCode == http.StatusMisdirectedRequest && response.Header.Get(misdirectedHeader) == "1" {
		return regfast.ErrMisdirected
	}
	return nil
}
