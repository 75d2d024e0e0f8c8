// SPDX-License-Identifier: MIT

package frontend

// This file reads the bodies of requests. A small body that arrives quickly is kept in memory, so that a router can
// repeat it. Any other body is passed on as it arrives.

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"regfast/cmd/regfast-proxy/internal/keys"
)

const (
	// All buffers together may be as large as bodiesInBudget bodies of the full size.
	bodiesInBudget  = 64
	firstBufferSize = 1024
	// Each step of growth copies the buffer, but a larger factor lets a visitor take more of the budget than it has sent.
	growthFactor = 4
	// smallBodySize is the size of net/http's write buffer, so no larger body can share a write with its header.
	// A small body stays in memory until its request ends, also after its share of the budget has been released.
	smallBodySize = 4096
	// A body that is incomplete after bufferingTime is passed on, unless the key may be in it.
	bufferingTime = 500 * time.Millisecond
)

var (
	errBodyTooLarge = errors.New("the body is too large")
	errBodyIsSlow   = errors.New("the body arrives slowly")
	errBuffersFull  = errors.New("the buffers for bodies are full")
)

// A bodyBuffer has a whole body or its beginning. It must be released.
type bodyBuffer struct {
	budget *semaphore.Weighted
	limit  int64
	// lateRead is nil unless a read into the spare capacity of data was in progress when fill returned.
	lateRead chan readResult

	// mu guards the remaining fields once the buffer has a reader.
	mu   sync.Mutex
	data []byte
	// reader is the latest one until it has reached the end, and then nil.
	reader *bufferReader
	// mayRepeat says that another reader may follow.
	mayRepeat bool
}

type readResult struct {
	size int
	err  error
}

// fill returns nil if it has read the whole body.
func (b *bodyBuffer) fill(r *http.Request, source *keys.Source) error {
	if r.ContentLength > b.limit && source.Kind != keys.Chat {
		return errBodyTooLarge
	}
	// Without a length, one more byte shows whether the body ends at the limit.
	maxSize := b.limit + 1
	if r.ContentLength > 0 {
		maxSize = min(maxSize, r.ContentLength)
	}
	timer := time.NewTimer(bufferingTime)
	defer timer.Stop()
	for {
		if err := b.grow(maxSize); err != nil {
			return err
		}
		timeout := timer.C
		if source.MayBeIn(b.data) {
			timeout = nil
		}
		err := b.readOnce(r.Body, timeout)
		switch size := int64(len(b.data)); {
		case size > b.limit:
			return errBodyTooLarge
		case err == io.EOF || size == r.ContentLength:
			return nil
		case err != nil:
			return err
		}
	}
}

// grow enlarges only a full buffer, so that a visitor cannot take the budget by announcing large bodies.
func (b *bodyBuffer) grow(maxSize int64) error {
	if len(b.data) < cap(b.data) {
		return nil
	}
	oldSize := int64(cap(b.data))
	newSize := min(max(growthFactor*oldSize, firstBufferSize), maxSize)
	isGranted := b.budget.TryAcquire(newSize - oldSize)
	if !isGranted {
		return errBuffersFull
	}
	b.data = append(make([]byte, 0, newSize), b.data...)
	return nil
}

// readOnce reads in another goroutine, because a read that fails by a deadline would end the request.
func (b *bodyBuffer) readOnce(body io.Reader, timeout <-chan time.Time) error {
	space := b.data[len(b.data):cap(b.data)]
	results := make(chan readResult, 1)
	go func() {
		n, err := body.Read(space)
		results <- readResult{n, err}
	}()
	select {
	case result := <-results:
		b.data = b.data[:len(b.data)+result.size]
		return result.err
	case <-timeout:
		b.lateRead = results
		return errBodyIsSlow
	}
}

// makeRepeatable replaces the body of a request with its copy in memory.
func (b *bodyBuffer) makeRepeatable(r *http.Request) {
	b.mayRepeat = true
	open := b.open
	if cap(b.data) <= smallBodySize {
		data := b.data
		// net/http writes the header separately unless it recognizes the type of the body's reader.
		open = func() io.ReadCloser { return io.NopCloser(bytes.NewReader(data)) }
	}
	r.GetBody = func() (io.ReadCloser, error) { return open(), nil }
	r.Body = open()
	r.ContentLength = int64(len(b.data))
	r.TransferEncoding = nil
}

// continueWith returns a reader of the whole body, which releases the buffer when it has passed its end.
func (b *bodyBuffer) continueWith(rest io.Reader) io.Reader {
	return io.MultiReader(b.open(), rest)
}

func (b *bodyBuffer) open() io.ReadCloser {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reader = &bufferReader{buffer: b, lateRead: b.lateRead, size: len(b.data)}
	return io.NopCloser(b.reader)
}

// releaseOnceSent follows the beginning of the reply, which may go on for hours.
func (b *bodyBuffer) releaseOnceSent() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mayRepeat = false
	if b.reader == nil {
		b.releaseLocked()
	}
}

func (b *bodyBuffer) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releaseLocked()
}

func (b *bodyBuffer) releaseLocked() {
	b.budget.Release(int64(cap(b.data)))
	b.data = nil
}

// A bufferReader keeps no reference to the bytes of its buffer, so that the release frees them.
type bufferReader struct {
	buffer       *bodyBuffer
	lateRead     chan readResult
	offset, size int
}

func (r *bufferReader) Read(p []byte) (int, error) {
	if r.offset == r.size && r.lateRead != nil {
		result := <-r.lateRead
		r.lateRead = nil
		if result.err != nil && result.err != io.EOF {
			return 0, result.err
		}
		r.size += result.size
	}
	b := r.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.offset == r.size {
		if b.reader == r {
			b.reader = nil
		}
		if b.reader == nil && !b.mayRepeat {
			b.releaseLocked()
		}
		return 0, io.EOF
	}
	if b.data == nil {
		return 0, http.ErrBodyReadAfterClose
	}
	n := copy(p, b.data[r.offset:r.size])
	r.offset += n
	return n, nil
}

// An upload is a body that is passed on as it arrives. It may take any time while it makes progress.
// Close it before the handler returns. Unlike that of net/http's body, its Close never waits for the client.
type upload struct {
	source     io.Reader
	timeout    time.Duration
	isComplete atomic.Bool
	isClosed   atomic.Bool

	mu sync.Mutex
	// control is nil once the upload is closed or complete.
	control *http.ResponseController
}

func (u *upload) Read(p []byte) (int, error) {
	if u.isClosed.Load() && !u.isComplete.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	u.setDeadline(time.Now().Add(u.timeout))
	n, err := u.source.Read(p)
	if err == io.EOF {
		// The deadline would end a long reply.
		u.setDeadline(time.Time{})
		u.isComplete.Store(true)
		u.Close()
	}
	return n, err
}

func (u *upload) setDeadline(deadline time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.control != nil {
		// This call fails only for a closed connection.
		_ = u.control.SetReadDeadline(deadline)
	}
}

func (u *upload) Close() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.control = nil
	u.isClosed.Store(true)
	return nil
}
