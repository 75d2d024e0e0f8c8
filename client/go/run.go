// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

const taskRestartDelay = time.Second

// Run calls task whenever this member holds the key. Call it on every member, in one goroutine for each key.
// It returns the error of ctx when that ends, and [ErrClosed] or [ErrDeleted] when the registration does, but
// never before the task has returned. It fails with [ErrInvalid] without [Exclusive], or if the key is too long.
//
// The task is admitted as a stream: its context ends with the cause [ErrKeyMoved] when the key has to move, and
// the key waits until the task returns. Until then it can use the key in a [Map]. A task that returns by itself
// is called again after a second. A panic is logged and counted in [HandoverStats]. The task is then called again after
// a delay that doubles from a second to a minute, during which the key can move.
//
// The tasks for a key do not overlap in planned moves. They can overlap after a pause, in a partition, after
// Close, and when [Registration.Shutdown] gives up on a task that does not return. Shutdown then fails with
// [ErrStateLost], even if the member has no entries.
func (r *Registration) Run(ctx context.Context, key string, task func(context.Context)) error {
	if r.exclusive == nil {
		return fmt.Errorf("%w: Run needs the exclusive handover; set Service.Exclusive, which needs no functions", ErrInvalid)
	}
	if err := checkMovableKey(key); err != nil {
		return err
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	r.exclusive.superviseTask(ctx, waiting, key, task)
	return cmp.Or(ctx.Err(), r.Err(), ErrClosed)
}

// superviseTask calls a task with ctx whenever its key is served, until the context waiting ends.
func (h *machineHost) superviseTask(ctx, waiting context.Context, key string, task func(context.Context)) {
	failures := 0
	for h.awaitServed(waiting, key) {
		startedAt := h.now()
		wasCanceled, err := h.runTask(ctx, key, task)
		if err == nil || h.now()-startedAt > longestRetry {
			failures = 0
		}
		delay := retryDelay(taskRestartDelay, failures)
		if err != nil {
			failures++
			h.tasksFailed.Add(1)
			h.log.Error("regfast: a task has failed, and will be started again", "key", cleanText(key), "delay", delay, "error", err)
		}
		if err != nil || !wasCanceled {
			sleep(waiting, delay)
		}
	}
}

// runTask calls the task if the key is still served. It returns a panic as an error, unless that only passes on
// the task's cancellation.
func (g *gate) runTask(ctx context.Context, key string, task func(context.Context)) (wasCanceled bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	admission := g.add(key, &admittedRequest{cancel: cancel, isStream: true})
	if admission.gate == nil {
		return true, nil
	}
	defer admission.Release()
	err = guarded(func() error {
		task(ctx)
		return nil
	})
	if errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)) {
		err = nil
	}
	return ctx.Err() != nil, err
}

// awaitServed reports whether the key has been served before ctx ended. Unlike a request, it does not ask for
// the key to be sent first, and is not woken by other keys.
func (g *gate) awaitServed(ctx context.Context, key string) bool {
	served := make(chan struct{})
	g.mu.Lock()
	g.idleTasks[served] = key
	g.mu.Unlock()
	if !g.serves(key) {
		select {
		case <-served:
		case <-ctx.Done():
		}
	}
	g.mu.Lock()
	delete(g.idleTasks, served)
	g.mu.Unlock()
	return ctx.Err() == nil
}

// wakeTasksAndTimers follows a change of the served keys. The caller holds mu.
func (g *gate) wakeTasksAndTimers() {
	notify(g.servedChanged)
	state := g.state.Load()
	for served, key := range g.idleTasks {
		if _, isServed := state.find(key); isServed {
			close(served)
			delete(g.idleTasks, served)
		}
	}
}
