// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// A monitor is a mutex with a condition variable, whose waits a context can end.
type monitor struct {
	sync.Mutex
	next chan struct{}
}

// changed returns a channel that the next broadcast closes. The caller holds the lock.
func (m *monitor) changed() <-chan struct{} {
	if m.next == nil {
		m.next = make(chan struct{})
	}
	return m.next
}

// broadcast wakes all waiters. The caller holds the lock.
func (m *monitor) broadcast() {
	if m.next != nil {
		close(m.next)
		m.next = nil
	}
}

// update calls change with the lock held, and wakes all waiters.
func (m *monitor) update(change func()) {
	m.Lock()
	defer m.Unlock()
	change()
	m.broadcast()
}

// await calls isDone with the lock held, until it returns true or ctx ends.
func (m *monitor) await(ctx context.Context, isDone func() bool) error {
	for {
		m.Lock()
		done := isDone()
		changed := m.changed()
		m.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// backoff doubles first for each failure, up to limit. Jitter shortens the result by up to half.
func backoff(failures int, first, limit time.Duration) time.Duration {
	d := min(first<<min(failures, 16), limit)
	return d - rand.N(d/2)
}
