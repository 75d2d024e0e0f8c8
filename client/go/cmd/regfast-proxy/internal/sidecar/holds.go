// SPDX-License-Identifier: MIT

package sidecar

import (
	"context"
	"errors"
	"sync"
	"time"

	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/cmd/regfast-proxy/internal/wait"
)

const (
	maxHolds = 250_000
	// idleInterval is the time between two lists while no key waits to move.
	idleInterval = time.Second
)

var errTooManyKeys = errors.New("the server has too many keys loaded")

// holds keeps each key at this member from its first request until the server has unloaded it. So the
// handover sees a loaded key as a long request: it moves the other keys, and reports this one if it stays.
type holds struct {
	admissions *admissions
	// list visits the keys that the server has loaded.
	list func(visit func(key string)) error
	// delay covers a server that begins to load a key just as its request ends.
	delay time.Duration

	mu    sync.Mutex
	byKey map[string]*hold
}

type hold struct {
	*admission
	requests  int
	idleSince time.Time
}

// newHolds starts with a list that is always empty, as the mode delay needs it.
func newHolds(admissions *admissions, delay time.Duration) *holds {
	listNothing := func(func(string)) error { return nil }
	return &holds{admissions: admissions, list: listNothing, delay: delay, byKey: map[string]*hold{}}
}

func (h *holds) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.byKey)
}

// enter begins a request, and waits for a key that is on its way here. After a success, call leave.
func (h *holds) enter(ctx context.Context, key string) error {
	hasJoined, err := h.join(key)
	if hasJoined || err != nil {
		return err
	}
	a, err := h.admissions.acquire(ctx, key)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	next := &hold{admission: a, requests: 1}
	// There is a previous hold if the first requests were concurrent, or if a move has been undone.
	if previous := h.byKey[key]; previous != nil {
		next.requests += previous.requests
		h.admissions.release(previous.admission)
	}
	h.byKey[key] = next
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

func (h *holds) leave(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	current := h.byKey[key]
	current.requests--
	current.idleSince = time.Now()
}

// run follows the server's list until ctx ends. It reads the list often while keys have to move, but not for
// keys that have been waiting for longer than stuckAfter.
func (h *holds) run(ctx context.Context, stuckAfter time.Duration) {
	var began time.Time
	for pause := wait.PollInterval; wait.Sleep(ctx, pause); {
		status := h.admissions.status(stuckAfter)
		isUrgent := status.stopped > len(status.overdueKeys)
		if !isUrgent && time.Since(began) < idleInterval {
			continue
		}
		began = time.Now()
		if err := h.sweep(ctx); err != nil && ctx.Err() == nil {
			telemetry.WarnRarely("the server's keys stay here, because it does not list them", "error", err)
		}
		// A long list must not occupy the server.
		pause = min(max(time.Since(began), wait.PollInterval), idleInterval)
	}
}

func (h *holds) sweep(ctx context.Context) error {
	// The list may miss the effects of later requests.
	idleBefore := time.Now().Add(-h.delay)
	loaded := map[string]bool{}
	if err := h.list(func(key string) { loaded[key] = true }); err != nil {
		return err
	}
	h.releaseUnloaded(loaded, idleBefore)
	for key := range loaded {
		h.adopt(ctx, key)
	}
	return nil
}

func (h *holds) releaseUnloaded(loaded map[string]bool, idleBefore time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, current := range h.byKey {
		if !loaded[key] && current.requests == 0 && current.idleSince.Before(idleBefore) {
			h.admissions.release(current.admission)
			delete(h.byKey, key)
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
	ctx, cancel := context.WithTimeout(ctx, wait.PollInterval)
	defer cancel()
	ownership, _ := h.admissions.member.Ownership(ctx, key)
	if !ownership.Mine {
		if current == nil {
			warnOfForeignKey(key)
		}
		return
	}
	if err := h.enter(ctx, key); err == nil {
		h.leave(key)
	}
}
