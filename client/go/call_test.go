// SPDX-License-Identifier: MIT

package regfast

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A pipeRegistry is the other end of a client's connection. The client's writes block until it reads.
type pipeRegistry struct {
	net.Conn
	requests *bufio.Reader
}

// withPipe runs a test in simulated time, with a client that finds no other registry.
func withPipe(t *testing.T, test func(*testing.T, *Client, pipeRegistry)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewClient("127.0.0.1:1", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		near, far := net.Pipe()
		c.conn, c.searching = c.newConn(c.registries.given[0], near, near), make(chan struct{})
		test(t, c, pipeRegistry{far, bufio.NewReader(far)})
	})
}

// echo answers a lookup in the group "g" with a member whose id is the start of the key.
func echo(request frame) frame {
	key := string(request.payload[len("\x01g")+2+2:])
	request.payload = appendNames(le.AppendUint16(make([]byte, 8), 1), key[:min(len(key), maxNameSize)], "a:1")
	return request
}

// serve reads count requests at a time, and answers them in reverse order.
func (r pipeRegistry) serve(count int) {
	r.requests.Discard(len(preface))
	for {
		var replies []byte
		for range count {
			request, err := readFrame(r.requests)
			if err != nil {
				return
			}
			replies = slices.Concat(echo(request).appendTo(nil), replies)
		}
		r.Write(replies)
	}
}

func wantEcho(t *testing.T, c *Client, key string) {
	if owner, err := c.Match(t.Context(), "g", key); err != nil || !strings.HasPrefix(key, owner.ID) {
		t.Errorf("key %.20q: got %.20q, %v", key, owner.ID, err)
	}
}

func TestNoLookupWaitsForAnothersReply(t *testing.T) {
	withPipe(t, func(t *testing.T, c *Client, registry pipeRegistry) {
		go registry.serve(50)
		var callers sync.WaitGroup
		for i := range 200 {
			callers.Go(func() { wantEcho(t, c, fmt.Sprintf("%03d", i)) })
			synctest.Wait()
		}
		callers.Wait()
	})
}

func TestLateReplyReachesNoOtherCall(t *testing.T) {
	withPipe(t, func(t *testing.T, c *Client, registry pipeRegistry) {
		go registry.serve(2)
		for range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			go c.Match(ctx, "g", "canceled")
			synctest.Wait()
			// The reading goroutine may have found the call just before the cancellation.
			var canceled *call
			c.conn.mu.update(func() { canceled = c.conn.calls[c.conn.lastID] })
			cancel()
			synctest.Wait()
			canceled.notify(callEvent{reply: frame{op: opMatchMany, status: statusNotFound}})
			wantEcho(t, c, "next")
		}
	})
}

func TestCallerThatIgnoresItsReplyHoldsBackNoRequest(t *testing.T) {
	withPipe(t, func(t *testing.T, c *Client, registry pipeRegistry) {
		go registry.serve(1)
		abandoned := c.conn.newCall(opMatchMany)
		abandoned.request = query{op: opMatchMany, group: "g", count: 1, key: "abandoned"}.appendTo(nil)
		abandoned.trySubmit(time.Time{})
		synctest.Wait()
		time.AfterFunc(time.Millisecond, abandoned.release)
		wantEcho(t, c, "before the release")
		wantEcho(t, c, "after the release")
	})
}

func TestBlockedWriteKeepsNoCallerAndBoundsTheQueue(t *testing.T) {
	withPipe(t, func(t *testing.T, c *Client, registry pipeRegistry) {
		key := strings.Repeat("k", 10000)
		var callers sync.WaitGroup
		for _, timeout := range slices.Repeat([]time.Duration{time.Millisecond, time.Second, time.Hour}, 30) {
			callers.Go(func() {
				start := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				_, err := c.Match(ctx, "g", key)
				if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != min(timeout, c.options.Timeout) {
					t.Errorf("timeout %v: got %v after %v", timeout, err, time.Since(start))
				}
			})
		}
		callers.Wait()
		if len(c.conn.queue) > maxQueueSize+2*len(key) || len(c.conn.calls) > 0 {
			t.Errorf("%d bytes and %d calls are left", len(c.conn.queue), len(c.conn.calls))
		}

		for i := range 50 {
			callers.Go(func() { wantEcho(t, c, fmt.Sprint(i, key)) })
		}
		time.Sleep(2 * hedgeDelay)
		go registry.serve(1)
		callers.Wait()
	})
}

func TestCloseEndsCallsBehindABlockedWrite(t *testing.T) {
	withPipe(t, func(t *testing.T, c *Client, _ pipeRegistry) {
		start := time.Now()
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				_, err := c.Match(t.Context(), "g", strings.Repeat("k", MaxKeySize))
				if !errors.Is(err, ErrClosed) || time.Since(start) > 0 {
					t.Errorf("got %v after %v", err, time.Since(start))
				}
			})
		}
		synctest.Wait()
		c.Close()
		callers.Wait()
	})
}
