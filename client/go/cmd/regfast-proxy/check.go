// SPDX-License-Identifier: MIT

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"syscall"
	"time"
)

var urlScheme = regexp.MustCompile(`^[a-z]+://`)

// A healthCheck is the check of regfast run, without gRPC.
type healthCheck struct {
	target            string
	interval, timeout time.Duration
	fall, rise        int
	probe             func(context.Context) error
}

func (c *healthCheck) prepare(serverAddr string) error {
	switch {
	case c.target == "none":
		c.probe = func(context.Context) error { return nil }
	case c.target == "tcp":
		c.probe = func(ctx context.Context) error { return probePort(ctx, serverAddr) }
	case c.target != "" && !urlScheme.MatchString(c.target):
		c.probe = c.probeCommand
	default:
		u, err := url.Parse(c.target)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("-check %q: expected tcp, a URL with http or https, a shell command, or none", c.target)
		}
		if host, port, _ := net.SplitHostPort(serverAddr); u.Hostname() == "" {
			u.Host = net.JoinHostPort(host, cmp.Or(u.Port(), port))
		}
		c.target, c.probe = u.String(), c.probeURL
	}
	return nil
}

func (c *healthCheck) once(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.probe(ctx)
}

// run reports each change of a server that was healthy at first, until ctx ends.
func (c *healthCheck) run(ctx context.Context, report func(error)) {
	isHealthy, contrary := true, 0
	for pause := c.interval; sleep(ctx, pause); {
		err := c.once(ctx)
		pause = c.interval
		contrary++
		switch {
		case ctx.Err() != nil || (err == nil) == isHealthy:
			contrary = 0
		case isHealthy && contrary < c.fall:
			pause /= 2
		case isHealthy || contrary >= c.rise:
			isHealthy, contrary = !isHealthy, 0
			report(err)
		}
	}
}

func probePort(ctx context.Context, addr string) error {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (c *healthCheck) probeURL(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.target, nil)
	if err != nil {
		return err
	}
	// A check only asks whether the server answers, and its certificate rarely names the loopback address.
	transport := http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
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

func (c *healthCheck) probeCommand(ctx context.Context) error {
	command, err := startChild(exec.Command("/bin/sh", "-c", c.target), syscall.SIGKILL)
	if err != nil {
		return err
	}
	defer command.signalGroup(syscall.SIGKILL)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-command.exited:
	}
	if command.status != 0 {
		return fmt.Errorf("the check has exited with the status %d", command.status)
	}
	return nil
}
