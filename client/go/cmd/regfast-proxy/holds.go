// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"regfast"
)

const (
	maxHolds     = 250_000
	pollInterval = 50 * time.Millisecond // while a key waits to move
	idleInterval = time.Second
)

var errTooManyKeys = errors.New("the server has too many keys loaded; retry")

// holds keeps each key at this member from its first request until the server has unloaded it. So the
// handover sees a loaded key as a long request: it moves the other keys, and reports this one if it stays.
type holds struct {
	member *regfast.Registration
	list   func(context.Context) (map[string]bool, error)
	delay  time.Duration // covers a server that begins to load a key just as its request ends
	limit  time.Duration // after which a key that has to move counts as stuck

	mu         sync.Mutex
	byKey      map[string]*hold
	moving     map[string]time.Time // since when each of those keys has had to move
	progressAt time.Time            // of the last change of moving
}

type hold struct {
	admission regfast.Admission
	ctx       context.Context // ends when the key has to move
	requests  int
	idleSince time.Time
}

func newHolds(o *options, member *regfast.Registration, server *hooks) *holds {
	h := &holds{member: member, list: server.list, delay: o.delay, limit: o.service.HandoverTimeout}
	h.byKey, h.moving = map[string]*hold{}, map[string]time.Time{}
	if o.mode != modeMove {
		h.list = func(context.Context) (map[string]bool, error) { return nil, nil }
	}
	return h
}

// enter begins a request, and waits for a key that is on its way here. After a success, call leave.
func (h *holds) enter(ctx context.Context, key string) error {
	if hasJoined, err := h.join(key); hasJoined || err != nil {
		return err
	}
	// ctx limits the wait, but the admission outlives the request.
	lasting, cancel := context.WithCancel(context.Background())
	detach := context.AfterFunc(ctx, cancel)
	next := &hold{requests: 1}
	var err error
	next.ctx, next.admission, err = h.member.AcquireContext(lasting, key, true)
	if !detach() || err != nil {
		next.admission.Release()
		return regfast.ErrMisdirected
	}
	h.replace(key, next)
	return nil
}

// join adds a request to the key's hold. It adds none to a key that has to move, or retries would keep it here.
func (h *holds) join(key string) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := h.byKey[key]
	if current == nil && len(h.byKey) >= maxHolds {
		return false, errTooManyKeys
	}
	if current == nil || current.ctx.Err() != nil {
		return false, nil
	}
	current.requests++
	return true, nil
}

// replace finds a previous hold if first requests were concurrent, or if a move has been undone.
func (h *holds) replace(key string, next *hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if previous := h.byKey[key]; previous != nil {
		next.requests += previous.requests
		h.release(key)
	}
	h.byKey[key] = next
	context.AfterFunc(next.ctx, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.byKey[key] == next {
			h.moving[key], h.progressAt = time.Now(), time.Now()
		}
	})
}

func (h *holds) leave(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := h.byKey[key]
	current.requests--
	current.idleSince = time.Now()
}

// release needs mu.
func (h *holds) release(key string) {
	h.byKey[key].admission.Release()
	delete(h.byKey, key)
	if _, isMoving := h.moving[key]; isMoving {
		delete(h.moving, key)
		h.progressAt = time.Now()
	}
}

// run follows the server's list until ctx ends.
func (h *holds) run(ctx context.Context) {
	var began time.Time
	for pause := pollInterval; sleep(ctx, pause); {
		if status := h.status(); status.moving == status.stuck && time.Since(began) < idleInterval {
			continue
		}
		began = time.Now()
		h.sweep(ctx)
		pause = min(max(time.Since(began), pollInterval), idleInterval) // a long list must not occupy the server
		if status := h.status(); status.stuck > 0 {
			warnRarely("keys are stuck, because the server has not unloaded them; repair its store, or undo the move",
				"count", status.stuck, "example", status.example)
		}
	}
}

func (h *holds) sweep(ctx context.Context) {
	idleBefore := time.Now().Add(-h.delay) // the list may miss the effects of later requests
	loaded, err := h.list(ctx)
	if err != nil {
		if ctx.Err() == nil {
			warnRarely("the server's keys stay here, because it does not list them", "error", err)
		}
		return
	}
	h.releaseUnloaded(loaded, idleBefore)
	for key := range loaded {
		h.adopt(ctx, key)
	}
}

func (h *holds) releaseUnloaded(loaded map[string]bool, idleBefore time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, current := range h.byKey {
		if !loaded[key] && current.requests == 0 && current.idleSince.Before(idleBefore) {
			h.release(key)
		}
	}
}

// adopt holds a key that the server has loaded without a request, or whose move has been undone.
func (h *holds) adopt(ctx context.Context, key string) {
	h.mu.Lock()
	current := h.byKey[key]
	h.mu.Unlock()
	if current != nil && current.ctx.Err() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	if ownership, _ := h.member.Ownership(ctx, key); ownership.Mine && h.enter(ctx, key) == nil {
		h.leave(key)
	} else if current == nil {
		warnRarely("the server has loaded a key that this member does not hold; it must load and list only the keys of its requests",
			"key", key[:min(len(key), maxKeySize)])
	}
}

type holdStatus struct {
	held, moving, stuck int
	example             string // of a stuck key
	progressAt          time.Time
}

func (h *holds) status() holdStatus {
	h.mu.Lock()
	defer h.mu.Unlock()
	status := holdStatus{held: len(h.byKey), moving: len(h.moving), progressAt: h.progressAt}
	for key, since := range h.moving {
		if time.Since(since) > h.limit {
			status.stuck++
			status.example = key
		}
	}
	return status
}
