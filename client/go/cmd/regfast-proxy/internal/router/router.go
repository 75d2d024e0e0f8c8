// SPDX-License-Identifier: MIT

// Package router sends each request to the owner of its key.
package router

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os/signal"
	"syscall"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/cmd/regfast-proxy/internal/wait"
)

// Run serves until a signal stops it.
func Run(c *frontend.Config, watch *regfast.Watch, metrics telemetry.Metrics, signals process.Signals) error {
	// Tools send SIGHUP after they have renewed a certificate.
	signal.Ignore(syscall.SIGHUP)
	handler := frontend.NewHandler(c, metrics, newForwarder(c, watch))
	server, err := c.Serve(handler)
	if err != nil {
		return err
	}
	defer server.Close()
	checkReady := func() error {
		if watch.Snapshot() == nil {
			return fmt.Errorf("it has no copy of the group: %w", cmp.Or(watch.Err(), regfast.ErrUnavailable))
		}
		return nil
	}
	if err := c.ServeStatus(signals.Stop, metrics, checkReady); err != nil {
		return err
	}
	warnIfUnknown(signals.Stop, watch)
	<-signals.Stop.Done()
	handler.Drain()
	wait.Sleep(signals.Abort, c.Drain)
	c.Shutdown(signals.Abort, server)
	return nil
}

func newForwarder(c *frontend.Config, watch *regfast.Watch) http.Handler {
	scheme := "http"
	if c.Certificates.CAFile != "" {
		scheme = "https"
	}
	// With a port, any name of a group is valid as the host of a URL.
	host := net.JoinHostPort(c.Group, "0")
	rewrite := func(r *httputil.ProxyRequest) { c.Headers.Rewrite(r, scheme, host) }
	transport := &regfast.Transport{Watch: watch, Key: keys.Of, Base: newMemberTransport(c, watch)}
	inspect := func(response *http.Response) error { return failIfRefused(response, watch, &c.Key) }
	return forward.NewReverseProxy(transport, rewrite, inspect)
}
