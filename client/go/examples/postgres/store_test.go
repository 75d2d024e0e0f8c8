// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A sharedWrite keeps a key locked, so that a test can line up updates. The key starts with the data "a".
type sharedWrite struct {
	t          *testing.T
	store      *store
	key        string
	queue      *keyQueue
	statements atomic.Int32
}

func (w *sharedWrite) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	w.statements.Add(1)
	return ctx
}

func (*sharedWrite) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func newSharedWrite(t *testing.T) *sharedWrite {
	w := &sharedWrite{t: t, store: openStore(t), key: rand.Text()}
	config := w.store.db.Config()
	config.ConnConfig.Tracer = w
	w.store.db = must(pgxpool.NewWithConfig(t.Context(), config))
	t.Cleanup(w.store.db.Close)
	w.store.list.observe()
	time.Sleep(observeInterval) // A copy is used only if the list was current before it was loaded.
	go every(t.Context(), observeInterval, func() { w.store.list.observe() })
	add(t, w.store, w.key, "a")
	w.statements.Store(0)
	w.queue = must(w.store.queues.enter(w.key))
	w.queue.lock <- struct{}{}
	t.Cleanup(func() {
		w.store.queues.leave(w.key)
		if len(w.store.queues.byKey) != 0 {
			t.Error("a queue has outlived its requests")
		}
	})
	return w
}

func (w *sharedWrite) waiting() int {
	w.queue.mu.Lock()
	defer w.queue.mu.Unlock()
	return len(w.queue.updates)
}

func (w *sharedWrite) enqueue(ctx context.Context, change func([]byte) ([]byte, error)) <-chan error {
	before := w.waiting()
	result := make(chan error, 1)
	go func() { result <- w.store.update(ctx, w.key, change) }()
	for w.waiting() == before {
		time.Sleep(time.Millisecond)
	}
	return result
}

func (w *sharedWrite) expect(want error, results ...<-chan error) {
	w.t.Helper()
	for i, result := range results {
		if err := <-result; !errors.Is(err, want) {
			w.t.Errorf("update %d: got %v, want %v", i, err, want)
		}
	}
}

func appending(text string) func([]byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) { return append(old, text...), nil }
}

func failHalfway(old []byte) ([]byte, error) {
	clear(old)
	return old, errFull
}

func TestUpdatesShareAWriteButNotTheirFailures(t *testing.T) {
	w := newSharedWrite(t)
	first := w.enqueue(t.Context(), appending("b"))
	failing := w.enqueue(t.Context(), failHalfway)
	panicking := w.enqueue(t.Context(), func([]byte) ([]byte, error) { panic("a bug") })
	last := w.enqueue(t.Context(), appending("c"))
	w.queue.unlock()
	w.expect(nil, first, last)
	w.expect(errFull, failing)
	if err := <-panicking; err == nil {
		t.Error("an update that panicked was acknowledged")
	}
	if count := w.statements.Load(); count != 1 {
		t.Errorf("got %d statements, want 1", count)
	}
	expectStored(t, w.key, "abc")
}

func TestCancellationWithdrawsAnUpdateOnlyBeforeItsWrite(t *testing.T) {
	w := newSharedWrite(t)
	early, cancelEarly := context.WithCancel(t.Context())
	late, cancelLate := context.WithCancel(t.Context())
	defer cancelLate()
	withdrawn := w.enqueue(early, appending("x"))
	first := w.enqueue(late, appending("b"))
	second := w.enqueue(late, func(old []byte) ([]byte, error) {
		cancelLate()
		return append(old, 'c'), nil
	})
	cancelEarly()
	w.expect(context.Canceled, withdrawn)
	w.queue.unlock()
	w.expect(nil, first, second)
	expectStored(t, w.key, "abc")
}

func TestALostConditionRepeatsAllUpdates(t *testing.T) {
	w := newSharedWrite(t)
	first := w.enqueue(t.Context(), func(old []byte) ([]byte, error) {
		if string(old) == "a" {
			return nil, errFull
		}
		return append(old, 'c'), nil
	})
	second := w.enqueue(t.Context(), appending("d"))
	add(t, openStore(t), w.key, "b")
	w.queue.unlock()
	w.expect(nil, first, second)
	expectStored(t, w.key, "abcd")
}

func TestAWriteWithoutAnAnswerFailsAllUpdatesAndIsNotRepeated(t *testing.T) {
	w := newSharedWrite(t)
	blocker := must(connect(t).Begin(t.Context()))
	defer blocker.Rollback(t.Context())
	must(blocker.Exec(t.Context(), "SELECT FROM carts WHERE key = $1 FOR UPDATE", w.key))
	first := w.enqueue(t.Context(), appending("b"))
	second := w.enqueue(t.Context(), failHalfway)
	w.queue.unlock()
	w.expect(context.DeadlineExceeded, first, second)
	if count := w.statements.Load(); count != 1 {
		t.Errorf("got %d statements, want 1", count)
	}
	if w.store.copies.Contains(w.key) {
		t.Error("the copy was kept, although the write may still be committed")
	}
}

func TestTooManyRequestsForAKeyAreRefused(t *testing.T) {
	s := openStore(t)
	for range maxRequestsPerKey {
		must(s.queues.enter("hot"))
	}
	if err := s.update(t.Context(), "hot", appending("a")); !errors.Is(err, errBusy) {
		t.Errorf("got %v, want a refusal", err)
	}
	add(t, s, rand.Text(), "a")
}
