// SPDX-License-Identifier: MIT

package regfast

import "fmt"

// A failureWaiter waits for the failure of one member. It is guarded by the replica's mu.
type failureWaiter struct {
	watch    *Watch
	id, addr string
	notify   func(error)
	// hasFailed is set if the member had failed in the last copy that listed it.
	hasFailed bool
}

// AfterFailure calls f in its own goroutine, once, when the member id at addr is listed as failed. Use
// it to end requests that would otherwise wait at a dead host. The error wraps [ErrMemberFailed].
//
// A member that drains, leaves, is unhealthy or is replaced may still be running, so f is not called for
// it. Nor is f called while the copy is [Stale], or after Close. Call stop when the request has ended.
func (w *Watch) AfterFailure(id, addr string, f func(error)) (stop func()) {
	r := w.replica
	waiter := &failureWaiter{watch: w, id: id, addr: addr, notify: f}
	r.mu.Lock()
	defer r.mu.Unlock()
	isOver := waiter.check(w.view())
	if !isOver {
		r.waiters[waiter] = true
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiters, waiter)
	}
}

// check notifies the waiter if a view shows the failure, and reports whether the wait is over.
func (w *failureWaiter) check(v *view) (isOver bool) {
	if w.watch.isClosed.Load() {
		return true
	}
	if v.snapshot == nil {
		return false
	}
	if m := v.snapshot.Member(w.id); m != nil && m.Addr == w.addr {
		w.hasFailed = m.State == "failed"
	}
	if !w.hasFailed || v.state <= Stale {
		return false
	}
	go w.notify(fmt.Errorf("%w: %q at %s in the group %q", ErrMemberFailed, w.id, w.addr, v.snapshot.Group))
	return true
}
