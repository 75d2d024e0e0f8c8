// SPDX-License-Identifier: MIT

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sys/unix"
)

const (
	headerTimeout  = 10 * time.Second
	maxHeaderBytes = 64 << 10
	reloadInterval = time.Second

	// The sender of requests must close an idle connection first, or a request may cross the close.
	acceptedIdleTimeout = 75 * time.Second
	memberIdleTimeout   = 30 * time.Second
	serverIdleTimeout   = time.Second
)

// These bound the memory of one connection.
var http2Limits = http.HTTP2Config{MaxConcurrentStreams: 100, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: 256 << 10}

// serve opens the port for requests.
func (o *options) serve(handler http.Handler) (*http.Server, error) {
	config := net.ListenConfig{Control: o.limitStalls}
	config.SetMultipathTCP(false) // it lacks the option of limitStalls
	listener, err := config.Listen(context.Background(), "tcp", o.listen)
	if err != nil {
		return nil, exitError{exitRefused, fmt.Errorf("%w; choose another address", err)}
	}
	slog.Info("listening", "addr", listener.Addr(), "group", o.service.Group, "version", version)
	listener = netutil.LimitListener(listener, o.maxConnections)
	if o.certificate.certFile != "" {
		config := &tls.Config{GetCertificate: o.certificate.get}
		if !o.isSidecar {
			config.NextProtos = []string{"h2", "http/1.1"}
		}
		listener = tls.NewListener(listener, config)
	}
	return o.startServer(listener, handler), nil
}

func (o *options) startServer(listener net.Listener, handler http.Handler) *http.Server {
	server := &http.Server{
		Handler:                      handler,
		ReadHeaderTimeout:            min(headerTimeout, o.timeout),
		IdleTimeout:                  acceptedIdleTimeout,
		MaxHeaderBytes:               maxHeaderBytes,
		DisableGeneralOptionsHandler: true, // it reads a body without a time limit
		HTTP2:                        &http2Limits,
		ErrorLog:                     log.New(connectionLog{}, "", 0),
	}
	go func() {
		if err := server.Serve(listener); err != http.ErrServerClosed {
			log.Fatalf("cannot accept connections at %v: %v", listener.Addr(), err)
		}
	}()
	return server
}

type connectionLog struct{}

func (connectionLog) Write(line []byte) (int, error) {
	warnRarely("a connection has failed", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}

// limitStalls lets the kernel end a connection whose peer takes no data. That covers WebSockets too.
func (o *options) limitStalls(_, _ string, socket syscall.RawConn) error {
	var optionErr error
	err := socket.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(o.timeout.Milliseconds()))
	})
	return cmp.Or(err, optionErr)
}

// limitStreamStalls does the same for HTTP/2, where one stream can stall while its connection goes on.
func (o *options) limitStreamStalls(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 {
			next.ServeHTTP(w, r)
			return
		}
		timed := timedWriter{w, http.NewResponseController(w), o.timeout}
		next.ServeHTTP(timed, r)
		timed.startTimer() // for the last buffered bytes
	})
}

type timedWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
}

func (w timedWriter) startTimer() { _ = w.control.SetWriteDeadline(time.Now().Add(w.timeout)) }
func (w timedWriter) stopTimer()  { _ = w.control.SetWriteDeadline(time.Time{}) }

func (w timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w timedWriter) Write(p []byte) (int, error) {
	w.startTimer()
	defer w.stopTimer()
	return w.ResponseWriter.Write(p)
}

func (w timedWriter) FlushError() error {
	w.startTimer()
	defer w.stopTimer()
	return w.control.Flush()
}

// A certificate follows its files. While they are unreadable or do not match, the last pair stays in use.
type certificate struct {
	certFile, keyFile string

	mu     sync.Mutex
	pair   *tls.Certificate
	readAt time.Time
}

func (c *certificate) load() error {
	c.readAt = time.Now()
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("-tls-cert %s and -tls-key %s: %w", c.certFile, c.keyFile, err)
	}
	c.pair = &pair
	return nil
}

func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) < reloadInterval {
		return c.pair, nil
	}
	if err := c.load(); err != nil {
		warnRarely("the previous certificate stays in use", "error", err)
	}
	return c.pair, nil
}
