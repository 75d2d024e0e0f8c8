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
	"runtime"
	"syscall"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/cmd/regfast-proxy/internal/wait"
)

// With a heap as small as a router's, the garbage collector would run every few hundred requests. Untouched
// memory spaces its runs out. A higher GOGC would also multiply the memory of many connections.
const ballastSize = 16 << 20

// Run serves until a signal stops it.
func Run(c *frontend.Config, watch *regfast.Watch, metrics telemetry.Metrics, signals process.Signals) error {
	// Tools send SIGHUP after they have renewed a certificate.
	signal.Ignore(syscall.SIGHUP)
	defer runtime.KeepAlive(make([]byte, ballastSize))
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
	return forward.NewReverseProxy(transport, rewrite, failIfRefused)
}

// failIfRefused gets a refusal only if the transport cannot repeat the request, or has given up.
func failIfRefused(response *http.Response) error {
	if response.StatusCode == http.StatusMisdirectedRequest && response.Header.Get(forward.MisdirectedHeader) == "1" {
		return regfast.ErrMisdirected
	}
	return nil
}
