// SPDX-License-Identifier: MIT

package backend

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"regfast"
)

func TestAStateThatBreaksOffIsNotPacked(t *testing.T) {
	for _, length := range []string{"", "100"} {
		h := startHooks(t, func(w http.ResponseWriter, _ *http.Request) {
			if length != "" {
				w.Header().Set("Content-Length", length)
			}
			io.WriteString(w, "half")
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})
		for _, limit := range []int{largeStateSize, 2 * largeStateSize} {
			err := h.get(stateOf("a"), h.timeout, func(body io.Reader, size int64) error {
				return readState(body, size, limit, func([]byte) error { return nil })
			})
			if err == nil {
				t.Errorf("the length %q and the limit %d", length, limit)
			}
		}
	}
}

func TestAKeyThatWasCutShortGetsTheWholeTimeoutNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const whole, short = time.Second, time.Second / shortCallDivisor
		var h hangs
		call := func(key string, expected time.Duration, result error) {
			t.Helper()
			timeout := h.timeoutFor(key, whole)
			if timeout != expected {
				t.Errorf("%s has got %v", key, timeout)
			}
			h.note(key, result, timeout < whole)
		}
		call("hangs", whole, errSilent)
		call("hangs", short, errSilent)
		call("slow", short, errSilent)
		call("slow", whole, regfast.ErrValueTooLarge)
		call("slow", whole, nil)
		time.Sleep((hangMemoryTimeouts + 1) * whole)
		call("other", whole, nil)
	})
}
