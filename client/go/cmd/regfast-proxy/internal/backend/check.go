// SPDX-License-Identifier: MIT

// Package backend talks to a sidecar's server. It checks the server's health, calls its hooks, and sends it the
// requests that may write.
package backend

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/cmd/regfast-proxy/internal/wait"
)

var urlScheme = regexp.MustCompile(`^[a-z]+://`)

// A HealthCheck is the check of regfast run, without gRPC. Set its fields, and then call Prepare.
type HealthCheck struct {
	Target            string
	Interval, Timeout time.Duration
	Fall, Rise        int
	// HookPort is the server's port if it has hooks, and otherwise 0. The check fails while other hosts can reach it.
	HookPort int

	probe func(context.Context) error
}

// Prepare fails for an invalid target.
func (c *HealthCheck) Prepare(serverAddr string) error {
	switch {
	case c.Target == "none":
		c.probe = func(context.Context) error { return nil }
	case c.Target == "tcp":
		c.probe = func(ctx context.Context) error { return ProbePort(ctx, serverAddr) }
	case c.Target != "" && !urlScheme.MatchString(c.Target):
		c.probe = c.probeCommand
	default:
		u, err := url.Parse(c.Target)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("-check %q: expected tcp, a URL with http or https, a shell command, or none", c.Target)
		}
		if u.Hostname() == "" {
			host, port, _ := net.SplitHostPort(serverAddr)
			u.Host = net.JoinHostPort(host, cmp.Or(u.Port(), port))
		}
		c.Target = u.String()
		c.probe = c.probeURL
	}
	return nil
}

// Once returns the result of one check.
func (c *HealthCheck) Once(ctx context.Context) error {
	if c.HookPort != 0 {
		if err := checkLoopbackOnly(c.HookPort); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.probe(ctx)
}

// Run reports each change of a server that was healthy at first, until ctx ends.
func (c *HealthCheck) Run(ctx context.Context, report func(error)) {
	isHealthy := true
	contraryResults := 0
	for pause := c.Interval; wait.Sleep(ctx, pause); {
		err := c.Once(ctx)
		pause = c.Interval
		if forward.IsLocalShortage(err) {
			telemetry.WarnAtOnset("health checks are skipped, because no local port or descriptor is free", "error", err)
			continue
		}
		contraryResults++
		switch {
		case ctx.Err() != nil || (err == nil) == isHealthy:
			contraryResults = 0
		case isHealthy && contraryResults < c.Fall:
			pause /= 2
		case isHealthy || contraryResults >= c.Rise:
			isHealthy = !isHealthy
			contraryResults = 0
			report(err)
		}
	}
}

// ProbePort returns nil if an address accepts a connection.
func ProbePort(ctx context.Context, addr string) error {
	conn, err := dialWithReserve(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (c *HealthCheck) probeURL(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Target, nil)
	if err != nil {
		return err
	}
	transport := http.Transport{
		DialContext:       dialWithReserve,
		DisableKeepAlives: true,
		// A check only asks whether the server answers, and its certificate rarely names the loopback address.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("the check has got the HTTP status %d", response.StatusCode)
	}
	return nil
}

func (c *HealthCheck) probeCommand(ctx context.Context) error {
	status, err := process.RunShell(ctx, c.Target)
	if status != 0 {
		return fmt.Errorf("the check has exited with the status %d", status)
	}
	return err
}

// dialWithReserve connects for a check or a hook. If the visitors' connections have taken all local ports, it uses
// a second loopback address, which has ports of its own.
func dialWithReserve(ctx context.Context, network, addr string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: forward.ConnectTimeout}
	conn, err := dialer.DialContext(ctx, network, addr)
	if !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return conn, err
	}
	dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	// With this option the port is chosen by connect, which can reuse one in the state TIME_WAIT.
	dialer.Control = forward.SocketOption(unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	return dialer.DialContext(ctx, network, addr)
}
