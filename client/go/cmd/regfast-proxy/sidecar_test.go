// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"regfast"
	rt "regfast/internal/registrytest"
)

func startHooks(t *testing.T, handler http.HandlerFunc) *hooks {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return &hooks{addr: server.Listener.Addr().String(), transport: server.Client().Transport, timeout: rt.Timeout}
}

func TestWrongRepliesOfHooksAreFailures(t *testing.T) {
	for body, status := range map[string]int{"": 200, "null": 200, "{}": 200, "[1]": 200, "[null]": 200, `["a"`: 200, "Welcome": 200, "[]": 500, "[ ]": 404} {
		h := startHooks(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			io.WriteString(w, body)
		})
		if h.pack(regfast.KeysOf("a"), nil) == nil || h.install("a", nil) == nil || h.failures.Load() != 2 {
			t.Errorf("%q with the status %d was accepted", body, status)
		}
	}
}

func TestAKeyIsHeldUntilAListShowsThatItIsUnloaded(t *testing.T) {
	service := regfast.Service{Group: "rooms", ID: "a", Addr: "127.0.0.1:1", Exclusive: &regfast.Exclusive{}}
	registration := rt.Must(rt.Start(t, 1).Client().Register(service))
	rt.Until(t, "the member is ready", func() bool { return registration.Ready() == nil })
	h := newHolds(&options{}, registration, nil)
	expect := func(held int, what string, list func(context.Context) (map[string]bool, error)) {
		t.Helper()
		h.list = list
		if h.sweep(t.Context()); h.status().held != held {
			t.Fatalf("%s: %+v", what, h.status())
		}
	}
	empty := func(context.Context) (map[string]bool, error) { return nil, nil }
	loaded := func(context.Context) (map[string]bool, error) { return map[string]bool{"k": true}, nil }

	rt.Check(h.enter(t.Context(), "k"))
	expect(1, "during a request", empty)
	expect(1, "after a list that is older than the request's end", func(context.Context) (map[string]bool, error) {
		h.leave("k")
		return nil, nil
	})
	expect(1, "after a failed list", func(context.Context) (map[string]bool, error) { return nil, io.ErrUnexpectedEOF })
	expect(1, "while it is loaded", loaded)
	h.delay = time.Hour
	expect(1, "during the delay", empty)
	h.delay = 0
	expect(0, "when it is unloaded", empty)
	h.list = loaded
	rt.Until(t, "a key that was loaded without a request is held", func() bool {
		h.sweep(t.Context())
		return h.status().held == 1
	})
}

func TestOnlyConsecutiveResultsChangeTheHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const results = "--+---+-+++"
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		count := 0
		check := healthCheck{interval: time.Second, timeout: time.Second, fall: 3, rise: 2}
		check.probe = func(context.Context) error {
			if count++; count == len(results) {
				cancel()
			}
			return map[byte]error{'-': errors.New("failed")}[results[count-1]]
		}
		var changes []int
		check.run(ctx, func(error) { changes = append(changes, count) })
		if !slices.Equal(changes, []int{6, 10}) {
			t.Error(changes)
		}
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
		if history.showsFailure(&regfast.Member{State: c.state, Reason: c.reason, Since: time.Unix(c.since, 0)}) != c.hasFailed {
			t.Errorf("%+v", c)
		}
	}
}
