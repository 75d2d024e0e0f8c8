// SPDX-License-Identifier: MIT

package main

// This file serves the requests at a sidecar. member.go has the life of its server and its registration.

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"os"
	"os/signal"
	"sync/atomic"

	"regfast"
)

const (
	handoverPath = reservedPath + "/handover"
	keyHeader    = "Regfast-Proxy-Key"
)

type sidecar struct {
	*options
	client      *regfast.Client
	watch       *regfast.Watch
	hooks       *hooks
	stop, abort context.Context
	signals     chan os.Signal // for the server

	current  atomic.Pointer[member] // nil until the first registration
	health   atomic.Pointer[error]
	restarts atomic.Uint64
}

func runSidecar(stop, abort context.Context, o *options, client *regfast.Client, watch *regfast.Watch) error {
	s := &sidecar{options: o, client: client, watch: watch, stop: stop, abort: abort, signals: make(chan os.Signal, 8)}
	s.hooks = &hooks{addr: o.serverAddr(), transport: o.newTransport(serverIdleTimeout), timeout: o.service.HandoverTimeout / 2}
	s.setHealth(errors.New("the server has not been checked yet"))
	if o.secrets[0] == "" {
		slog.Warn("give all sidecars of the group the same -secret-file, unless their ports are protected")
	}
	for _, number := range forwardedSignals {
		if number != o.stopSignal {
			signal.Notify(s.signals, number)
		}
	}
	m := newMetrics(watch)
	s.addMetrics(m)
	server, err := o.serve(s.newHandler(m))
	if err != nil {
		return err
	}
	defer server.Close()
	if err := o.serveStatus(m, s.ready); err != nil {
		return err
	}
	for {
		err := (&member{sidecar: s}).run()
		if err != errListedAsFailed || stop.Err() != nil {
			return err
		}
		slog.Warn("starting again", "reason", err)
		s.restarts.Add(1)
	}
}

func (s *sidecar) setHealth(err error) { s.health.Store(&err) }

func (s *sidecar) ready() error {
	if s.stop.Err() != nil {
		return errStopping
	}
	if err := *s.health.Load(); err != nil {
		return err
	}
	return s.current.Load().registration.Ready()
}

func (s *sidecar) newHandler(m metrics) http.Handler {
	visitors := m.instrument(newEntrance(s.options, http.HandlerFunc(s.admit)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if current := s.current.Load(); current != nil && r.Method == http.MethodPost && r.URL.EscapedPath() == handoverPath {
			current.middleware.ServeHTTP(w, r)
			return
		}
		visitors.ServeHTTP(w, r)
	})
}

func (s *sidecar) admit(w http.ResponseWriter, r *http.Request) {
	current, key := s.current.Load(), keyOf(r)
	if current == nil {
		refuse(w)
		return
	}
	if key == "" || s.mode == modeCarry {
		current.middleware.ServeHTTP(w, r)
		return
	}
	if current.serving.Err() != nil {
		refuse(w)
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	defer context.AfterFunc(current.serving, func() { cancel(regfast.ErrKeyMoved) })()
	switch err := current.holds.enter(ctx, key); err {
	case nil:
		defer current.holds.leave(key)
		current.middleware.ServeHTTP(w, r.WithContext(ctx))
	case errTooManyKeys:
		warnRarely("requests for further keys are refused; add members", "held_keys", maxHolds)
		reply(w, http.StatusServiceUnavailable, err.Error())
	default:
		refuse(w)
	}
}

// refuse tells a router that it can safely repeat the request.
func refuse(w http.ResponseWriter) {
	w.Header().Set(misdirectedHeader, "1")
	reply(w, http.StatusMisdirectedRequest, "this member does not hold the key; retry at its owner")
}

// newForwarder passes the admitted requests to the server.
func (s *sidecar) newForwarder(registration *regfast.Registration) http.Handler {
	rewrite := func(r *httputil.ProxyRequest) {
		s.rewrite(r, "http", s.hooks.addr)
		if key := keyOf(r.In); key != "" {
			r.Out.Header.Set(keyHeader, escapeKey(key))
		}
	}
	inspect := func(response *http.Response) error {
		response.Header.Del(misdirectedHeader) // the request may have had effects, so it must not be repeated
		if socket, ok := response.Body.(io.ReadWriteCloser); ok && keyOf(response.Request) != "" {
			response.Body = meteredSocket{socket, registration, keyOf(response.Request)}
		}
		return nil
	}
	return newReverseProxy(s.hooks.transport, rewrite, inspect)
}

// A meteredSocket counts each piece of data from a WebSocket's client as the load of one request.
type meteredSocket struct {
	io.ReadWriteCloser
	registration *regfast.Registration
	key          string
}

func (s meteredSocket) Write(p []byte) (int, error) {
	s.registration.Served(s.key, 1)
	return s.ReadWriteCloser.Write(p)
}

func (s *sidecar) addMetrics(m metrics) {
	keys := func() holdStatus {
		if current := s.current.Load(); current != nil {
			return current.holds.status()
		}
		return holdStatus{}
	}
	stats := func() regfast.HandoverStats {
		if current := s.current.Load(); current != nil {
			return current.registration.HandoverStats()
		}
		return regfast.HandoverStats{}
	}
	m.gauge("held_keys", "Keys that the server may have loaded, in the modes move and delay.", func() int { return keys().held })
	m.gauge("stuck_keys", "Keys that have to move, and were not unloaded within the handover timeout.", func() int { return keys().stuck })
	m.counter("hook_failures_total", "Calls of the server's hooks that have failed.", s.hooks.failures.Load)
	m.counter("restarts_total", "Times that the member has started again, because it was listed as failed.", s.restarts.Load)
	m.counter("transfers_sent_total", "Transfers of keys that other members have taken.", func() uint64 { return stats().Sent })
	m.counter("transfers_received_total", "Transfers of keys that this member has taken.", func() uint64 { return stats().Received })
	m.counter("resets_total", "Times that keys have started here without a handover, as after a crash.", func() uint64 { return stats().Resets })
	m.counter("conflicts_total", "Times that another member may have served this member's keys too.", func() uint64 { return stats().Conflicts })
	m.counter("losses_total", "Times that this member has dropped state that nobody had taken.", func() uint64 { return stats().Failed })
}
