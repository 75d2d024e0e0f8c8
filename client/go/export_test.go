// SPDX-License-Identifier: MIT

package regfast

import "net/http"

// AsksForStream reports whether a request is ended at once when its key stops.
var AsksForStream = asksForStream

// DefaultBase lets a test trust its own certificate.
func (t *Transport) DefaultBase() *http.Transport { return t.base().(*http.Transport) }

// CountWaiters returns how many calls of AfterFailure are still waiting.
func (w *Watch) CountWaiters() int {
	w.replica.mu.Lock()
	defer w.replica.mu.Unlock()
	return len(w.replica.waiters)
}
