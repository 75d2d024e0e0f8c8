// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestRunRestartsItsTaskUntilItEnds(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	plain := Must(client.Register(regfast.Service{Group: "plain", ID: "a", Addr: s.Addr}))
	wantError(t, plain.Run(ctx, "key", nil), regfast.ErrInvalid)
	m := startMapper(t, client, s, unchanged, unchanged)
	wantError(t, m.Run(ctx, strings.Repeat("x", regfast.MaxKeySize+1), nil), regfast.ErrInvalid)

	var starts []time.Time
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	wantError(t, m.Run(limited, "key", func(ctx context.Context) {
		if starts = append(starts, time.Now()); len(starts) == 2 {
			cancel()
			<-ctx.Done()
		}
	}), context.Canceled)
	if len(starts) != 2 || starts[1].Sub(starts[0]) < time.Second {
		t.Error("the task has started at", starts)
	}
	wantError(t, m.Run(ctx, "key", func(ctx context.Context) {
		Check(m.Close())
		<-ctx.Done()
	}), regfast.ErrClosed)
	wantError(t, m.Run(ctx, "key", nil), regfast.ErrClosed)
	if count := m.CountKeysInUse(); count != 0 {
		t.Error(count, "keys are still in use")
	}
}

func TestASlowTaskDelaysOnlyItsKeyAndSavesItsProgress(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	old := startMapper(t, client, s, unchanged, unchanged).ready(t)
	var successor mapper
	var runs sync.WaitGroup
	finished, finish := context.WithCancel(ctx)
	defer finish()
	wantError(t, old.Run(finished, "slow", func(running context.Context) {
		successor = startMapper(t, client, s, unchanged, unchanged)
		runs.Go(func() {
			successor.Run(finished, "slow", func(ctx context.Context) {
				Check(successor.append(ctx, "slow", ", then new"))
				finish()
			})
		})
		<-running.Done()
		wantError(t, context.Cause(running), regfast.ErrKeyMoved)
		Until(t, "the other keys have moved", func() bool { return successor.CheckOwner(ctx, "other") == nil })
		Check(old.append(running, "slow", "old"))
	}), context.Canceled)
	runs.Wait()
	successor.want(ctx, t, "slow", "old, then new")
}

func TestManyTasksMoveWithoutOverlap(t *testing.T) {
	const count = 1000
	ctx, client := begin(t), Start(t, 1).Client()
	var isRunning [count]atomic.Bool
	var runs sync.WaitGroup
	start := func() *regfast.Registration {
		s, started := service("a"), new(atomic.Int64)
		s.Exclusive = &regfast.Exclusive{}
		member := serveExclusive(t, client, s, nil)
		for i := range count {
			runs.Go(func() {
				member.Run(ctx, fmt.Sprint(i), func(ctx context.Context) {
					if started.Add(1); isRunning[i].Swap(true) {
						t.Error("two tasks run for the key", i)
					}
					<-ctx.Done()
					time.Sleep(time.Duration(i%300) * time.Millisecond)
					isRunning[i].Store(false)
				})
			})
		}
		Until(t, "all tasks have started", func() bool { return started.Load() >= count })
		return member
	}
	old, successor := start(), start()
	Check(old.Shutdown(ctx))
	Check(successor.Shutdown(ctx))
	runs.Wait()
	Check(ctx.Err())
}

func TestAFailedTaskIsRestartedLaterEachTimeAndItsKeyMoves(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	old := startMapper(t, client, s, unchanged, unchanged).ready(t)
	var starts []time.Time
	var runs sync.WaitGroup
	runs.Go(func() {
		old.Run(ctx, "failing", func(context.Context) {
			starts = append(starts, time.Now())
			panic("in the task")
		})
	})
	runs.Go(func() {
		old.Run(ctx, "canceled", func(ctx context.Context) {
			<-ctx.Done()
			panic(ctx.Err())
		})
	})
	Until(t, "the task has failed three times", func() bool { return old.HandoverStats().TasksFailed >= 3 })
	startMapper(t, client, s, unchanged, unchanged).ready(t)
	Check(old.Shutdown(ctx))
	runs.Wait()
	if starts[1].Sub(starts[0]) < time.Second || starts[2].Sub(starts[1]) < 2*time.Second {
		t.Error("the task has started at", starts)
	}
	if failed := old.HandoverStats().TasksFailed; failed != uint64(len(starts)) {
		t.Errorf("%d failures were counted for %d panics", failed, len(starts))
	}
}
