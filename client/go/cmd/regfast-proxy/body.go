// SPDX-License-Identifier: MIT

package main

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	maxBodyBuffer   = 1 << 30
	bodiesInBudget  = 64 // of the full size
	firstBufferSize = 1024
	lingerTime      = 500 * time.Millisecond
)

var (
	errBodyTooLarge = errors.New("the body is too large")
	errBuffersFull  = errors.New("the buffers for bodies are full; retry")
)

// bodyBuffers bounds the memory for the bodies of requests, for each one and in total.
type bodyBuffers struct {
	limit  int64
	budget *semaphore.Weighted
}

func newBodyBuffers(limit int64) bodyBuffers {
	return bodyBuffers{limit, semaphore.NewWeighted(bodiesInBudget * limit)}
}

// read returns a whole body, or its beginning and an error. Pass either to release. The buffer grows as
// bytes arrive, so that a visitor cannot take the budget by announcing large bodies.
func (b bodyBuffers) read(r *http.Request) (data []byte, err error) {
	if r.ContentLength > b.limit {
		return nil, errBodyTooLarge
	}
	for {
		if len(data) == cap(data) {
			size := min(max(2*int64(cap(data)), firstBufferSize), b.limit+1) // one more byte shows the end
			if !b.budget.TryAcquire(size - int64(cap(data))) {
				return data, errBuffersFull
			}
			data = append(make([]byte, 0, size), data...)
		}
		n, err := r.Body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		switch {
		case int64(len(data)) > b.limit:
			return data, errBodyTooLarge
		case err == io.EOF:
			return data, nil
		case err != nil:
			return data, err
		}
	}
}

func (b bodyBuffers) release(data []byte) { b.budget.Release(int64(cap(data))) }

// makeRepeatable replaces the body of a request with its copy in memory.
func makeRepeatable(r *http.Request, body []byte) {
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, _ = r.GetBody()
	r.ContentLength, r.TransferEncoding = int64(len(body)), nil
}

// An upload is a body that is passed on as it arrives. It may take any time while it makes progress.
type upload struct {
	source     io.Reader
	timeout    time.Duration
	isComplete atomic.Bool

	mu      sync.Mutex
	control *http.ResponseController // nil once it is closed or has been read
}

// newUpload continues a body whose beginning has been read. Close it before the handler returns.
func newUpload(w http.ResponseWriter, r *http.Request, beginning []byte, timeout time.Duration) *upload {
	control := http.NewResponseController(w)
	if r.ProtoMajor == 1 { // the server may reply before it has read the body, or without reading it
		_ = control.EnableFullDuplex() // HTTP/1 supports it
		w.Header().Set("Connection", "close")
	}
	return &upload{source: io.MultiReader(bytes.NewReader(beginning), r.Body), timeout: timeout, control: control}
}

func (u *upload) Read(p []byte) (int, error) {
	u.setDeadline(time.Now().Add(u.timeout))
	n, err := u.source.Read(p)
	if err == io.EOF {
		u.setDeadline(time.Time{}) // it would end a long reply
		u.isComplete.Store(true)
		u.Close()
	}
	return n, err
}

func (u *upload) setDeadline(deadline time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.control != nil {
		_ = u.control.SetReadDeadline(deadline) // it fails only for a closed connection
	}
}

func (u *upload) Close() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.control = nil
	return nil
}

// linger lets a client read an early reply to its upload. Closing a connection with unread data resets it.
func linger(w http.ResponseWriter) {
	if http.NewResponseController(w).Flush() == nil {
		time.Sleep(lingerTime)
	}
}
