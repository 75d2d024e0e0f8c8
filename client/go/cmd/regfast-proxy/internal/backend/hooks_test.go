// SPDX-License-Identifier: MIT

package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"regfast"
	rt "regfast/internal/registrytest"
)

func startHooks(t *testing.T, handler http.HandlerFunc) *Hooks {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return NewHooks(t.Context(), server.Listener.Addr().String(), rt.Timeout, new(atomic.Uint64))
}

func pack(h *Hooks, keys ...string) (map[string]string, error) {
	packed := map[string]string{}
	return packed, h.Pack(regfast.KeysOf(keys...), func(key string, value []byte) error {
		packed[key] = string(value)
		return nil
	})
}

func TestWrongRepliesOfHooksAreFailures(t *testing.T) {
	for body, status := range map[string]int{
		"": 200, "null": 200, "{}": 200, "[1]": 200, "[null]": 200, `["a"`: 200, `["a",]`: 200, `[]["a"]`: 200, "Welcome": 200,
		"[]": 500, "[ ]": 404,
	} {
		h := startHooks(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			io.WriteString(w, body)
		})
		_, packErr := pack(h, "a")
		installErr := h.Install("a", nil)
		if packErr == nil || installErr == nil || h.failures.Load() != 2 {
			t.Errorf("%q with the status %d was accepted", body, status)
		}
	}
}

func TestAListMayHaveAnySize(t *testing.T) {
	h := startHooks(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == statePath {
			io.WriteString(w, "state")
			return
		}
		io.WriteString(w, "[")
		for i := range 70_000 {
			fmt.Fprintf(w, `"%01000d",`, i)
		}
		io.WriteString(w, `"a"]`)
	})
	if packed, err := pack(h, "a"); !maps.Equal(packed, map[string]string{"a": "state"}) || err != nil {
		t.Error(packed, err)
	}
	if h.BatchEntries() < 1000 {
		t.Errorf("each batch of %d keys would cost such a list", h.BatchEntries())
	}
}

func TestAKeyWithoutStateMustHaveLeftTheList(t *testing.T) {
	for secondList, isFailure := range map[string]bool{`["a"]`: false, `["a", "expired"]`: true, "": true} {
		var hasExpired atomic.Bool
		h := startHooks(t, func(w http.ResponseWriter, r *http.Request) {
			switch key := r.FormValue("key"); {
			case key == "a":
				io.WriteString(w, "state")
			case key == "expired":
				hasExpired.Store(true)
				http.NotFound(w, r)
			case hasExpired.Load():
				io.WriteString(w, secondList)
			default:
				io.WriteString(w, `["a", "expired"]`)
			}
		})
		packed, err := pack(h, "a", "expired")
		if !maps.Equal(packed, map[string]string{"a": "state"}) || (err != nil) != isFailure {
			t.Errorf("%s: %v, %v", secondList, packed, err)
		}
	}
}

func TestAStateThatWasStoredAsEmptyIsNotInstalled(t *testing.T) {
	for stored, isFailure := range map[string]bool{"": true, "null\n": true, "{}": true, `{"items":1}`: false} {
		h := startHooks(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				w.WriteHeader(http.StatusNoContent)
				return
			}
			io.WriteString(w, stored)
		})
		rt.Check(h.Install("empty", []byte("{}")))
		if err := h.Install("a", []byte(`{"items": 1}`)); (err != nil) != isFailure {
			t.Errorf("%q: %v", stored, err)
		}
	}
}

func TestOnlyHooksThatReadAreAbandoned(t *testing.T) {
	blocked, unblock := context.WithCancel(t.Context())
	defer unblock()
	h := startHooks(t, func(w http.ResponseWriter, _ *http.Request) {
		<-blocked.Done()
		w.WriteHeader(http.StatusNoContent)
	})
	h.timeout = time.Millisecond
	if err := h.List(nil); err == nil {
		t.Error("a list without a reply has succeeded")
	}
	result := make(chan error)
	go func() { result <- h.Install("a", nil) }()
	rt.Until(t, "the call is overdue", func() bool {
		key, _ := h.OverdueKey(100 * h.timeout)
		return key == "a"
	})
	unblock()
	rt.Check(<-result)
}

func TestOnlyConsecutiveResultsOfTheServerChangeItsHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const results = "--+---+-+++????+"
		errorOf := map[byte]error{'-': errors.New("failed"), '?': syscall.EMFILE}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		count := 0
		check := HealthCheck{Interval: time.Second, Timeout: time.Second, Fall: 3, Rise: 2}
		check.probe = func(context.Context) error {
			count++
			if count == len(results) {
				cancel()
			}
			return errorOf[results[count-1]]
		}
		var changes []int
		check.Run(ctx, func(error) { changes = append(changes, count) })
		if !slices.Equal(changes, []int{6, 10}) {
			t.Error(changes)
		}
	})
}
