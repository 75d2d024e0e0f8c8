// SPDX-License-Identifier: MIT

package regfast

import (
	"net/http"
	"time"
)

// IsUpgrade reports whether a request is ended at once when its key stops.
var IsUpgrade = isUpgrade

// DefaultBase lets a test trust its own certificate.
func (t *Transport) DefaultBase() *http.Transport { return t.base().(*http.Transport) }

// CountWaiters returns how many calls of AfterFailure are still waiting.
func (w *Watch) CountWaiters() int {
	w.replica.mu.Lock()
	defer w.replica.mu.Unlock()
	return len(w.replica.waiters)
}

// CountKeysInUse returns how many keys have a lock, a request or a waiting task.
func (m *Map[V]) CountKeysInUse() int {
	g := &m.host.Load().gate
	m.mu.Lock()
	defer m.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(m.locks) + len(g.holds) + len(g.idleTasks)
}

// SetLockTimeout shortens the wait of an update, without making the member depend on a short HandoverTimeout.
func (m *Map[V]) SetLockTimeout(timeout time.Duration) { m.lockTimeout = timeout }

// SetGrace gives all requests but streams the same time after their key has stopped, whatever the HandoverTimeout is.
// Call it before the first request.
func (r *Registration) SetGrace(grace time.Duration) {
	g := &r.exclusive.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	g.readGrace = grace
	g.writeGrace = grace
}
