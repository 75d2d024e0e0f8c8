// SPDX-License-Identifier: MIT

package main

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"regfast"
)

const metricPrefix = "regfast_proxy_"

// metrics has those that the router and the sidecar share, and creates the others.
type metrics struct {
	promauto.Factory
	registry *prometheus.Registry
}

func newMetrics(watch *regfast.Watch) metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m := metrics{promauto.With(prometheus.WrapRegistererWithPrefix(metricPrefix, registry)), registry}
	m.flag("copy_current", "Whether the copy of the group is current.", func() bool { return watch.State() == regfast.Current })
	return m
}

func (m metrics) gauge(name, help string, value func() int) {
	m.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

func (m metrics) counter(name, help string, value func() uint64) {
	m.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

func (m metrics) flag(name, help string, isSet func() bool) {
	m.gauge(name, help, func() int {
		if isSet() {
			return 1
		}
		return 0
	})
}

// instrument counts a request when its reply begins, because a stream may last for days.
func (m metrics) instrument(next http.Handler) http.Handler {
	open := m.NewGauge(prometheus.GaugeOpts{Name: "open_requests", Help: "Requests, streams and WebSockets in progress."})
	delays := m.NewHistogramVec(prometheus.HistogramOpts{
		Name: "response_seconds", Help: "Time until the reply to a request began, by its HTTP status.",
	}, []string{"code"})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		open.Inc()
		defer open.Dec()
		next.ServeHTTP(&observedWriter{w, delays, time.Now()}, r)
	})
}

// An observedWriter relies on handlers that set their status explicitly, as httputil.ReverseProxy does.
type observedWriter struct {
	http.ResponseWriter
	delays *prometheus.HistogramVec
	began  time.Time
}

func (w *observedWriter) observe(status int) {
	w.delays.WithLabelValues(strconv.Itoa(status)).Observe(time.Since(w.began).Seconds())
}

func (w *observedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *observedWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.observe(status)
	}
	if _, hasType := w.Header()["Content-Type"]; !hasType {
		w.Header()["Content-Type"] = nil // net/http would guess one
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *observedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.observe(http.StatusSwitchingProtocols)
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// serveStatus opens the port for readiness and metrics, if there is one, until the process ends.
func (o *options) serveStatus(m metrics, ready func() error) error {
	if o.statusAddr == "" {
		return nil
	}
	listener, err := net.Listen("tcp", o.statusAddr)
	if err != nil {
		return exitError{exitRefused, fmt.Errorf("%w; choose another -status-addr", err)}
	}
	m.flag("ready", "Whether /readyz reports success.", func() bool { return ready() == nil })
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			reply(w, http.StatusServiceUnavailable, err.Error())
			return
		}
		fmt.Fprintln(w, "ready")
	})
	o.startServer(listener, mux)
	slog.Info("serving /readyz and /metrics", "status_addr", listener.Addr())
	return nil
}
