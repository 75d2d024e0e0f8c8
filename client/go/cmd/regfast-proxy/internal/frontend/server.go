// SPDX-License-Identifier: MIT

// Package frontend has the ports of a router or a sidecar. It bounds the connections, requests and memory that
// visitors can take, checks each request, and finds its key.
package frontend

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"regfast/cmd/regfast-proxy/internal/certs"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/telemetry"
)

const (
	maxHeaderBytes = 64 << 10
	// The sender of requests must close an idle connection first, or a request may cross the close. Some load
	// balancers keep one for ten minutes.
	idleTimeout = 11 * time.Minute
)

var (
	// http2Limits bound the memory of one connection.
	http2Limits  = http.HTTP2Config{MaxConcurrentStreams: 100, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: 256 << 10}
	statusLimits = Limits{Requests: 16, Spare: 16}
)

// Config has the options that routers and sidecars share. docs/reference/regfast-proxy.md describes them.
type Config struct {
	Group        string
	Key          keys.Source
	Headers      forward.HeaderPolicy
	Certificates certs.Store

	Listen     string
	StatusAddr string
	Limits     Limits
	BodyBuffer int64

	Timeout       time.Duration
	HeaderTimeout time.Duration
	Drain         time.Duration
	Grace         time.Duration
}

// Serve opens the port for requests. The field Addr of the result has its address.
func (c *Config) Serve(handler http.Handler) (*http.Server, error) {
	port, err := c.listen(c.Listen, c.Limits)
	if err != nil {
		return nil, err
	}
	slog.Info("listening", "addr", port.Addr(), "group", c.Group)
	if config := c.Certificates.ServerConfig(); config != nil {
		port = tls.NewListener(port, config)
	}
	return c.startServer(port, handler), nil
}

// Shutdown closes the port for requests, and gives those in progress the grace period. It does not wait for WebSockets.
func (c *Config) Shutdown(abort context.Context, server *http.Server) {
	ctx, cancel := context.WithTimeout(abort, c.Grace)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		slog.Warn("stopping although requests are still in progress; see -grace", "grace", c.Grace)
	}
}

// ServeStatus opens the port for readiness and metrics, if there is one, until the process ends.
func (c *Config) ServeStatus(stop context.Context, metrics telemetry.Metrics, checkReady func() error) error {
	if c.StatusAddr == "" {
		return nil
	}
	port, err := c.listen(c.StatusAddr, statusLimits)
	if err != nil {
		return err
	}
	whyNotReady := func() string {
		if stop.Err() != nil {
			return "it is stopping"
		}
		if err := checkReady(); err != nil {
			return err.Error()
		}
		return ""
	}
	metrics.Flag("ready", "Whether /readyz reports success.", func() bool { return whyNotReady() == "" })
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if reason := whyNotReady(); reason != "" {
			forward.Reply(w, http.StatusServiceUnavailable, reason)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	c.startServer(port, mux)
	slog.Info("serving /readyz and /metrics", "status_addr", port.Addr())
	return nil
}

func (c *Config) listen(addr string, limits Limits) (net.Listener, error) {
	config := net.ListenConfig{Control: forward.LimitStalls(c.Timeout)}
	// Multipath TCP lacks the socket option of LimitStalls.
	config.SetMultipathTCP(false)
	socket, err := config.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, process.WithStatus(process.ExitRefused, fmt.Errorf("%w; choose another address", err))
	}
	return &listener{TCPListener: socket.(*net.TCPListener), limits: limits}, nil
}

func (c *Config) startServer(port net.Listener, handler http.Handler) *http.Server {
	server := &http.Server{
		Addr:              port.Addr().String(),
		Handler:           handler,
		ConnContext:       withConn,
		ReadHeaderTimeout: min(c.HeaderTimeout, c.Timeout),
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		HTTP2:             &http2Limits,
		ErrorLog:          log.New(connectionLog{}, "", 0),
		// That handler would read a body without a time limit.
		DisableGeneralOptionsHandler: true,
		// A load balancer may share one HTTP/2 connection among visitors, and none of them may starve the others.
		DisableClientPriority: true,
	}
	go func() {
		if err := server.Serve(port); err != http.ErrServerClosed {
			log.Fatalf("cannot accept connections at %v: %v", port.Addr(), err)
		}
	}()
	return server
}

type connectionLog struct{}

func (connectionLog) Write(line []byte) (int, error) {
	telemetry.WarnRarely("a connection has failed", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}
