// SPDX-License-Identifier: MIT

package backend

// This file reads the states of the keys that move. A key that is unreadable, slow or large must not hold up the
// others, because a stop has only so much time.

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"regfast"
)

// These times are multiples of the hooks' timeout.
const (
	// A batch asks for no further state when its calls have done nothing but time out for this long.
	maxSilentTimeouts = 2
	// A call that has hung shortens the first call for each key for this long.
	hangMemoryTimeouts = 6
	// The slow states are forgotten when none has been read for this long.
	slowMemoryTimeouts = 2
)

// A shortened call gets this part of the timeout.
const shortCallDivisor = 10

var errNotAsked = errors.New("the server's hook has hung for several other keys in a row")

// Pack leaves out each key whose state it cannot read, so that only this key stays. It omits a key that the server
// has removed since its list, as when a room expires.
func (h *Hooks) Pack(keys regfast.Keys, add func(key string, value []byte) error) error {
	listed, err := h.listWhere(func(key string) bool {
		// The next call repeats an error.
		_ = keys.KeepAlive()
		return keys.Includes(key)
	})
	if err != nil {
		return err
	}
	p := &packing{Hooks: h, keys: keys, add: add, notFound: map[string]bool{}, answeredAt: time.Now()}
	for key := range listed {
		if err := p.packKey(key); err != nil {
			return err
		}
	}
	return p.finish()
}

// A packing is one call of Pack.
type packing struct {
	*Hooks
	keys regfast.Keys
	add  func(key string, value []byte) error

	notFound map[string]bool
	// answeredAt is the end of the last call that has not timed out.
	answeredAt time.Time
	hasAdded   bool
	failure    error
}

// packKey fails only if the whole batch must end.
func (p *packing) packKey(key string) error {
	if time.Since(p.answeredAt) >= maxSilentTimeouts*p.timeout {
		return p.keys.LeaveOut(key, errNotAsked)
	}
	if !p.isAlone() && p.slowStates.has(key, slowMemoryTimeouts*p.timeout) {
		return p.keys.LeaveOut(key, regfast.ErrValueTooLarge)
	}
	timeout := p.hangs.timeoutFor(key, p.timeout)
	err := p.get(stateOf(key), timeout, func(body io.Reader, size int64) error {
		return readState(p.follow(key, body), size, p.keys.MaxValueSize(), func(state []byte) error { return p.add(key, state) })
	})
	// The end of the transfer or of the member is no failure of the server.
	if err := errors.Join(p.keys.KeepAlive(), p.ctx.Err()); err != nil {
		return err
	}
	p.hangs.note(key, err, timeout < p.timeout)
	if !errors.Is(err, errSilent) {
		p.answeredAt = time.Now()
	}
	switch {
	case err == nil:
		p.hasAdded = true
	case err == errNotFound:
		p.notFound[key] = true
	case err == regfast.ErrValueTooLarge || errors.Is(err, errNoMemory):
		return p.keys.LeaveOut(key, err)
	default:
		return p.leaveOut(key, err)
	}
	return nil
}

// isAlone reports whether this is the transfer that a large or slow state gets for itself.
func (p *packing) isAlone() bool { return p.keys.MaxValueSize() > largeStateSize }

// follow keeps the transfer alive while a state arrives. In a batch it treats a slow state like a large one,
// which gets a transfer of its own after the others.
func (p *packing) follow(key string, body io.Reader) io.Reader {
	began := time.Now()
	return readerFunc(func(buffer []byte) (int, error) {
		if time.Since(began) > p.timeout {
			p.slowStates.note(key)
			if !p.isAlone() {
				return 0, regfast.ErrValueTooLarge
			}
		}
		if err := p.keys.KeepAlive(); err != nil {
			return 0, err
		}
		return body.Read(buffer)
	})
}

func (p *packing) leaveOut(key string, cause error) error {
	p.failure = p.failForKey(http.MethodGet, key, cause)
	return p.keys.LeaveOut(key, p.failure)
}

func (p *packing) finish() error {
	listed, err := p.stillListed(p.notFound)
	if err != nil {
		return err
	}
	for key := range listed {
		if err := p.leaveOut(key, errStillListed); err != nil {
			return err
		}
	}
	// A trial must fail if the hook works for no key, so that the new member does not join.
	if p.keys.IsCopy() && !p.hasAdded {
		return p.failure
	}
	return nil
}

// readState passes a body to use, which must not keep it. The size is -1 if it is unknown.
func readState(body io.Reader, size int64, limit int, use func(state []byte) error) (err error) {
	if size > int64(limit) {
		return regfast.ErrValueTooLarge
	}
	var state []byte
	switch {
	case limit > largeStateSize:
		// Unlike a growing slice, a mapping takes no more memory than the state, and returns it at once.
		buffer, err := unix.Mmap(-1, 0, limit+1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
		if err != nil {
			return fmt.Errorf("%w: %w", errNoMemory, err)
		}
		defer unix.Munmap(buffer)
		if state, err = fill(buffer, &memoryGuard{source: body, available: availableMemory}); err != nil {
			return err
		}
	case size >= 0:
		state, err = fill(make([]byte, size), body)
	default:
		state, err = io.ReadAll(io.LimitReader(body, int64(limit)+1))
	}
	if err != nil {
		return err
	}
	if len(state) > limit {
		return regfast.ErrValueTooLarge
	}
	return use(state)
}

// fill reads until the buffer is full or the body ends. io.ReadFull would not tell that end from a broken connection.
func fill(buffer []byte, body io.Reader) (filled []byte, err error) {
	size := 0
	for size < len(buffer) && err == nil {
		var n int
		n, err = body.Read(buffer[size:])
		size += n
	}
	if err == io.EOF {
		err = nil
	}
	return buffer[:size], err
}

// slowStates lets a batch leave out a state at once if it has just been found slow. A key returns to a batch whenever
// it gets another receiver, and a member that leaves changes its fallback receiver sooner than a batch could find out again.
type slowStates struct {
	mu     sync.Mutex
	lastAt time.Time
	keys   map[string]bool
}

func (s *slowStates) has(key string, lifetime time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.lastAt) > lifetime {
		s.keys = nil
	}
	return s.keys[key]
}

func (s *slowStates) note(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys == nil {
		s.keys = map[string]bool{}
	}
	s.keys[key] = true
	s.lastAt = time.Now()
}

// hangs shortens the wait for a state after the hook has hung for another key, because it may do so for many.
// A key whose call was cut short gets the whole timeout in its retry, which follows the keys that have not been tried.
type hangs struct {
	mu       sync.Mutex
	lastAt   time.Time
	cutShort map[string]bool
}

func (h *hangs) timeoutFor(key string, timeout time.Duration) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.lastAt) > hangMemoryTimeouts*timeout {
		h.cutShort = nil
		return timeout
	}
	if h.cutShort[key] {
		return timeout
	}
	return timeout / shortCallDivisor
}

// note records the result of a call.
func (h *hangs) note(key string, err error, wasShort bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err == regfast.ErrValueTooLarge:
		// The key is asked for again, and is as slow then.
	case !errors.Is(err, errSilent):
		delete(h.cutShort, key)
	case wasShort:
		if h.cutShort == nil {
			h.cutShort = map[string]bool{}
		}
		h.cutShort[key] = true
	default:
		delete(h.cutShort, key)
		h.lastAt = time.Now()
	}
}
