// SPDX-License-Identifier: MIT

// Package logqueue keeps a log handler that blocks, such as one that writes to a full pipe, from blocking its callers.
// Every regfast client has such a queue. To share it with your own lines, give the client a logger with a [Handler].
package logqueue

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// capacity is the number of lines that may wait. Beyond it, the oldest are dropped.
	capacity = 1024
	// FlushTimeout limits [Handler.Flush].
	FlushTimeout = time.Second
)

// A Handler passes records to another handler, in order and on another goroutine. It never blocks. The values of
// a record must not change after it has been logged.
type Handler struct {
	next  slog.Handler
	queue *queue
}

type line struct {
	ctx     context.Context
	handler slog.Handler
	record  slog.Record
}

// A queue is shared by a Handler and those derived from it. It has a goroutine only while it has lines.
type queue struct {
	// reports gets the number of dropped lines.
	reports *slog.Logger

	mu      sync.Mutex
	lines   []line
	dropped int
	// drained is closed when the goroutine ends. It is nil while there is none.
	drained chan struct{}
	// isStuck is set if a flush has timed out, and no line has been written since.
	isStuck bool
}

// New puts a queue before next, unless next already has one.
func New(next slog.Handler) *Handler {
	if h, ok := next.(*Handler); ok {
		return h
	}
	return &Handler{next, &queue{reports: slog.New(next)}}
}

// Enabled implements [slog.Handler].
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements [slog.Handler].
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &Handler{h.next.WithAttrs(attrs), h.queue}
}

// WithGroup implements [slog.Handler].
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{h.next.WithGroup(name), h.queue}
}

// Handle queues a record, and always returns nil.
func (h *Handler) Handle(ctx context.Context, record slog.Record) error {
	q := h.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == capacity {
		q.lines = q.lines[1:]
		q.dropped++
	}
	q.lines = append(q.lines, line{context.WithoutCancel(ctx), h.next, record.Clone()})
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
	return nil
}

// Flush waits until the queue is empty, for at most FlushTimeout. It does not wait twice for the same line.
func (h *Handler) Flush() {
	q := h.queue
	q.mu.Lock()
	drained, isStuck := q.drained, q.isStuck
	q.mu.Unlock()
	if drained == nil || isStuck {
		return
	}
	select {
	case <-drained:
	case <-time.After(FlushTimeout):
		q.mu.Lock()
		defer q.mu.Unlock()
		q.isStuck = q.drained == drained
	}
}

func (q *queue) drain() {
	for {
		next, dropped, ok := q.take()
		if !ok {
			return
		}
		if dropped > 0 {
			q.reports.Warn("regfast: log lines were dropped, because the logger was too slow", "count", dropped)
		}
		// As in slog.Logger, there is nowhere to report an error.
		_ = next.handler.Handle(next.ctx, next.record)
	}
}

// take returns the oldest line, and the number that were dropped before it. Without a line, the goroutine must end.
func (q *queue) take() (next line, dropped int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isStuck = false
	if len(q.lines) == 0 {
		close(q.drained)
		q.drained = nil
		q.lines = nil
		return line{}, 0, false
	}
	next, dropped = q.lines[0], q.dropped
	q.lines = q.lines[1:]
	q.dropped = 0
	return next, dropped, true
}
