// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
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
// is called again after a second. A panic releases the key, and continues in the caller.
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
	for r.exclusive.awaitServed(waiting, key) {
		hasEndedEarly := r.exclusive.runTask(ctx, key, task)
		if hasEndedEarly {
			sleep(waiting, taskRestartDelay)
		}
	}
	return cmp.Or(ctx.Err(), r.Err(), ErrClosed)
}

// runTask calls the task if the key is still served, and reports whether it has returned by itself.
func (g *gate) runTask(ctx context.Context, key string, task func(context.Context)) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	admission := g.add(key, &admittedRequest{cancel: cancel, isStream: true})
	if admission.gate == nil {
		return false
	}
	defer admission.Release()
	task(ctx)
	return ctx.Err() == nil
}

// awaitServed reports whether the key has been served before ctx ended. Unlike a request, it does not ask for
// the key to be sent first, and is not woken by other keys.
func (g *gate) awaitServed(ctx context.Context, key string) bool {
	served := make(chan struct{})
	g.mu.Lock()
	g.idleTasks[served] = key
	g.mu.Unlock()
	if _, isServed := g.state.Load().find(key); !isServed {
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

// wakeTasks ends awaitServed for the keys that are served now. The caller holds mu.
func (g *gate) wakeTasks() {
	state := g.state.Load()
	for served, key := range g.idleTasks {
		if _, isServed := state.find(key); isServed {
			close(served)
			delete(g.idleTasks, served)
		}
	}
}
