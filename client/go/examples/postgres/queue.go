// SPDX-License-Identifier: MIT

package main

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
)

const maxRequestsPerKey = 1000

var errBusy = errors.New("too many requests wait for the key; nothing was changed, so try again")

// A pendingUpdate is a call of update that has no result yet.
type pendingUpdate struct {
	change func([]byte) ([]byte, error)
	err    error // The caller reads it after done is closed.
	done   chan struct{}
}

// apply keeps a change that fails halfway or panics from affecting the other updates of its write.
func (u *pendingUpdate) apply(old []byte) (data []byte, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("an update panicked: %v\n%s", reason, debug.Stack())
		}
	}()
	return u.change(slices.Clone(old))
}

// A keyQueue orders the requests for one key.
type keyQueue struct {
	// A request locks the key by sending to this channel. Unlike a mutex, it lets the request stop waiting.
	lock     chan struct{}
	requests int // It is guarded by the mutex of keyQueues.

	mu      sync.Mutex
	updates []*pendingUpdate
}

func (q *keyQueue) unlock() { <-q.lock }

func (q *keyQueue) add(u *pendingUpdate) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.updates = append(q.updates, u)
}

// withdraw removes an update. It returns false if a write has taken the update already.
func (q *keyQueue) withdraw(u *pendingUpdate) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.updates, u)
	if i < 0 {
		return false
	}
	q.updates = slices.Delete(q.updates, i, i+1)
	return true
}

// takeWith removes and returns all updates, unless an earlier write has taken u.
func (q *keyQueue) takeWith(u *pendingUpdate) []*pendingUpdate {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.Contains(q.updates, u) {
		return nil
	}
	batch := q.updates
	q.updates = nil
	return batch
}

// keyQueues has a queue for each key while that key has requests.
type keyQueues struct {
	mu    sync.Mutex
	byKey map[string]*keyQueue
}

// enter returns the queue of a key, or errBusy. After a success, the caller must call leave.
func (qs *keyQueues) enter(key string) (*keyQueue, error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byKey[key]
	if q == nil {
		q = &keyQueue{lock: make(chan struct{}, 1)}
		qs.byKey[key] = q
	}
	if q.requests == maxRequestsPerKey {
		return nil, errBusy
	}
	q.requests++
	return q, nil
}

func (qs *keyQueues) leave(key string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byKey[key]
	q.requests--
	if q.requests == 0 {
		delete(qs.byKey, key)
	}
}
