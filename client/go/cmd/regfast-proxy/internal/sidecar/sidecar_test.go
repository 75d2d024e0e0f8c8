// SPDX-License-Identifier: MIT

package sidecar

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	rt "regfast/internal/registrytest"
)

func startSidecar(t *testing.T, handler http.HandlerFunc) *sidecar {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c := &Config{Config: &frontend.Config{}, Port: server.Listener.Addr().(*net.TCPAddr).Port}
	s := &sidecar{Config: c}
	s.createHandlers(c.Config, telemetry.NewMetrics())
	return s
}

func TestAPostIsSentOnceDespiteAnIdempotencyKey(t *testing.T) {
	var calls atomic.Int32
	s := startSidecar(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "a" {
			calls.Add(1)
			panic(http.ErrAbortHandler)
		}
	})
	request := httptest.NewRequest("POST", "/", nil)
	// net/http repeats a request only on a connection that has been used before.
	s.forwarder.ServeHTTP(httptest.NewRecorder(), request)
	request.Header.Set("Idempotency-Key", "a")
	s.forwarder.ServeHTTP(httptest.NewRecorder(), request)
	if calls.Load() != 1 {
		t.Errorf("the server has got %d calls", calls.Load())
	}
}

func TestARefusalByTheServerIsNotRepeated(t *testing.T) {
	s := startSidecar(t, func(w http.ResponseWriter, _ *http.Request) { forward.Refuse(w) })
	reply := httptest.NewRecorder()
	s.forwarder.ServeHTTP(reply, httptest.NewRequest("POST", "/", nil))
	if reply.Code != 421 || reply.Header().Get(forward.MisdirectedHeader) != "" {
		t.Errorf("%+v", reply)
	}
}

func register(t *testing.T) *regfast.Registration {
	service := regfast.Service{Group: "rooms", ID: "a", Addr: "127.0.0.1:1", Exclusive: &regfast.Exclusive{Secret: rt.Secret}}
	registration := rt.Must(rt.Start(t, 1).Client().Register(service))
	t.Cleanup(func() { registration.Close() }) // The client would wait for a handover.
	rt.Until(t, "the member is ready", func() bool { return registration.Ready() == nil })
	return registration
}

func TestAClientThatHasGoneLeavesNoAdmission(t *testing.T) {
	s := newAdmissions(register(t))
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for range 10_000 {
		if _, err := s.acquire(gone, "k"); err == nil {
			t.Fatal("the request was admitted")
		}
	}
	if status := s.status(0); status.count != 0 || status.stopped != 0 {
		t.Errorf("%+v", status)
	}
}

func TestAReleaseStartsNoGoroutine(t *testing.T) {
	const count = 10_000
	goroutinesCreated := func() uint64 {
		samples := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
		metrics.Read(samples)
		return samples[0].Value.Uint64()
	}
	s := newAdmissions(register(t))
	before := goroutinesCreated()
	for range count {
		s.release(rt.Must(s.acquire(t.Context(), "k")))
	}
	// The registration starts a few in the meantime.
	if created := goroutinesCreated() - before; created > count/2 {
		t.Errorf("%d goroutines were started", created)
	}
}

func TestAKeyIsHeldUntilAListShowsThatItIsUnloaded(t *testing.T) {
	h := newHolds(newAdmissions(register(t)), 0)
	expect := func(held int, what string, list func(func(string)) error) {
		t.Helper()
		h.list = list
		h.sweep(t.Context())
		if h.count() != held || h.admissions.status(0).count != held {
			t.Fatalf("%s: %d keys are held", what, h.count())
		}
	}
	empty := func(func(string)) error { return nil }
	loaded := func(visit func(string)) error {
		visit("k")
		return nil
	}

	rt.Check(h.enter(t.Context(), "k"))
	expect(1, "during a request", empty)
	expect(1, "after a list that is older than the request's end", func(func(string)) error {
		h.leave("k")
		return nil
	})
	expect(1, "after a failed list", func(func(string)) error { return io.ErrUnexpectedEOF })
	expect(1, "while it is loaded", loaded)
	h.delay = time.Hour
	expect(1, "during the delay", empty)
	h.delay = 0
	expect(0, "when it is unloaded", empty)
	h.list = loaded
	rt.Until(t, "a key that was loaded without a request is held", func() bool {
		h.sweep(t.Context())
		return h.count() == 1
	})
}

func TestAFailureIsFoundInTheListings(t *testing.T) {
	var history listingHistory
	for _, c := range []struct {
		state, reason string
		since         int64
		hasFailed     bool
	}{
		{"draining", "draining", 10, false},
		{"alive", "registered", 11, false},
		{"alive", "registered", 9, false}, // the guess of a restarted registry
		{"alive", "registered", 11, false},
		{"alive", "recovered", 20, false},
		{"alive", "registered", 60, true},
		{"failed", "expired", 90, true},
	} {
		history.add(&regfast.Member{State: c.state, Reason: c.reason, Since: time.Unix(c.since, 0)})
		if history.hasFailed != c.hasFailed {
			t.Errorf("%+v", c)
		}
	}
}
