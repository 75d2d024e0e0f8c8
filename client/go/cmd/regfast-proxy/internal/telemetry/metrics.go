// SPDX-License-Identifier: MIT

// Package telemetry has the metrics of a proxy, and warnings with which visitors cannot fill its log.
package telemetry

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Metrics creates metrics with the prefix regfast_proxy_, and serves them in the format of Prometheus.
type Metrics struct {
	promauto.Factory
	http.Handler
}

// NewMetrics starts with the usual metrics of a Go process.
func NewMetrics() Metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return Metrics{
		Factory: promauto.With(prometheus.WrapRegistererWithPrefix("regfast_proxy_", registry)),
		Handler: promhttp.HandlerFor(registry, promhttp.HandlerOpts{}),
	}
}

// Gauge adds a gauge whose value is read at each scrape.
func (m Metrics) Gauge(name, help string, value func() int) {
	m.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

// Counter adds a counter whose value is read at each scrape.
func (m Metrics) Counter(name, help string, value func() uint64) {
	m.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

// Flag adds a gauge with the values 0 and 1.
func (m Metrics) Flag(name, help string, isSet func() bool) {
	m.Gauge(name, help, func() int {
		if isSet() {
			return 1
		}
		return 0
	})
}
