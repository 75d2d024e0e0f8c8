// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"regfast/internal/exclusive"
	"regfast/internal/ring"
)

const (
	slotBits   = 9
	slotProbes = 8
	indexBits  = 12
)

var errNotHeld = fmt.Errorf("%w: this member does not hold the key; retry at its owner", ErrMisdirected)

// An Admission keeps a key at this member during one request. Do not copy it. The zero value keeps nothing.
type Admission struct {
	gate     *gate
	state    *gateState // that has admitted it
	position uint64
	slot     *atomic.Uint64 // nil if it has a request
	request  *admitted
}

// Acquire admits a request for a key. With [Exclusive], the key stays at this member until the admission
// is released, so do that as soon as the request has finished with the key's entries. Any number of
// requests may be admitted for one key. For a held key it does not allocate, and usually takes no lock.
//
// It waits for a key that is on its way here, until ctx ends or for at most twice the HandoverTimeout. It
// fails with [ErrMisdirected] if the client should retry. A key that is only accepted comes without entries.
//
// Without Exclusive it checks the owner as [Registration.CheckOwner] describes, and keeps nothing.
func (r *Registration) Acquire(ctx context.Context, key string, accept ...Accept) (a Admission, err error) {
	e := r.exclusive
	if e == nil {
		return a, r.checkRing(ctx, key, accept)
	}
	if e.gate.enter(key, &a) {
		return a, nil
	}
	return e.await(ctx, key, accept, &admitted{})
}

// AcquireContext is like Acquire for a request that may be long. The context that it returns ends with the
// release, or with the cause [ErrKeyMoved] when the key has to move: at once for a stream, and otherwise
// after a tenth of the HandoverTimeout. A key whose request goes on for half of that timeout is reset.
func (r *Registration) AcquireContext(ctx context.Context, key string, isStream bool, accept ...Accept) (context.Context, Admission, error) {
	e := r.exclusive
	if e == nil {
		return ctx, Admission{}, r.checkRing(ctx, key, accept)
	}
	limited, cancel := context.WithCancelCause(ctx)
	request := &admitted{cancel: cancel, isStream: isStream}
	a, err := e.gate.add(key, request), error(nil)
	if a.gate == nil {
		a, err = e.await(ctx, key, accept, request)
	}
	if a.gate == nil {
		cancel(nil)
		return ctx, a, err
	}
	return limited, a, nil
}

// Release ends the admission. Further calls do nothing.
func (a *Admission) Release() {
	g := a.gate
	if g == nil {
		return
	}
	a.gate = nil
	if noted := g.state.Load().noted; noted != nil {
		n := exclusive.BitOf(a.position)
		noted[n/32].Or(1 << (n % 32))
	}
	if a.slot != nil {
		a.slot.Store(0)
	} else {
		g.remove(a.request)
	}
	if g.state.Load() != a.state { // the key may have stopped
		g.wake()
	}
}

// await adds a request to the gate once its key is held.
func (e *exclusiveMember) await(ctx context.Context, key string, accept []Accept, request *admitted) (Admission, error) {
	a := e.gate.add(key, request)
	if a.gate != nil {
		return a, nil
	}
	limited, cancel := context.WithTimeout(ctx, 2*e.limit)
	defer cancel()
	position := func(p exclusive.Placement) uint64 { return positionOf(p, key) }
	err := e.mu.await(limited, func() bool {
		a = e.gate.add(key, request)
		return a.gate != nil || !e.machine.Awaits(position)
	})
	switch {
	case err != nil:
		return a, fmt.Errorf("%w; waiting for its entries: %w", errNotHeld, err)
	case a.gate != nil || len(accept) > 0 && e.registration.isAccepted(ctx, key, accept):
		return a, nil
	}
	return a, errNotHeld
}

func positionOf(p exclusive.Placement, key string) uint64 {
	return ring.Position(p == exclusive.CRC32, key)
}

// A gate admits the requests for held keys, and knows those in progress.
//
// A request publishes its position, and then checks that the state is still the same. To stop keys, the
// machine publishes a state, and then looks for positions. So at least one of the two sees the other.
type gate struct {
	slots [1 << slotBits]struct {
		position atomic.Uint64 // 0 if the slot is free
		_        [56]byte      // the rest of a cache line
	}
	state atomic.Pointer[gateState] // is written with mu held
	steps chan struct{}             // wakes the machine
	grace time.Duration

	mu       sync.Mutex
	requests map[*admitted]bool // those that can be canceled, or have found no slot
}

// A gateState never changes, apart from the bits in noted.
type gateState struct {
	exclusive.Keys
	noted  *[len(exclusive.Bitmap{}) / 4]atomic.Uint32 // nil without a first copy
	starts [1 << indexBits]uint32                      // by a position's upper bits, the first range that may have it
}

type admitted struct {
	position uint64
	cancel   context.CancelCauseFunc // may be nil
	isStream bool
	timer    *time.Timer // that cancels it, once its key has stopped
}

func (s *gateState) find(key string) (position uint64, isHeld bool) {
	position = positionOf(s.Placement, key)
	for _, r := range s.Ranges[s.starts[position>>(64-indexBits)]:] {
		if position <= r.Last {
			return position, position >= r.First
		}
	}
	return position, false
}

// enter admits a request without a lock. It may fail although the key is held.
func (g *gate) enter(key string, a *Admission) bool {
	state := g.state.Load()
	position, isHeld := state.find(key)
	if !isHeld || position == 0 {
		return false
	}
	// By the address of its stack, a goroutine keeps using one slot, which so stays in the cache of its CPU.
	var local byte
	first := uint64(uintptr(unsafe.Pointer(&local))>>11) * 0x9e3779b97f4a7c15 >> (64 - slotBits)
	for i := range uint64(slotProbes) {
		slot := &g.slots[(first+i)%(1<<slotBits)].position
		if !slot.CompareAndSwap(0, position) {
			continue
		}
		a.gate, a.state, a.position, a.slot = g, state, position, slot
		if g.state.Load() == state {
			return true
		}
		a.Release()
		break
	}
	return false
}

// add returns the zero value if the key is not held.
func (g *gate) add(key string, request *admitted) Admission {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := g.state.Load()
	position, isHeld := state.find(key)
	if !isHeld {
		return Admission{}
	}
	request.position, g.requests[request] = position, true
	return Admission{gate: g, state: state, position: position, request: request}
}

func (g *gate) remove(request *admitted) {
	g.mu.Lock()
	delete(g.requests, request)
	g.mu.Unlock()
	if request.timer != nil {
		request.timer.Stop()
	}
	if request.cancel != nil {
		request.cancel(nil)
	}
}

func (g *gate) wake() {
	select {
	case g.steps <- struct{}{}:
	default:
	}
}

// Hold, Busy, Note and Noted are part of [exclusive.Host].

func (g *gate) Hold(keys exclusive.Keys) {
	state, i := &gateState{Keys: keys, noted: g.state.Load().noted}, 0
	for n := range state.starts {
		for i < len(keys.Ranges) && keys.Ranges[i].Last < uint64(n)<<(64-indexBits) {
			i++
		}
		state.starts[n] = uint32(i)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.state.Store(state)
	for r := range g.requests {
		if r.cancel == nil || r.timer != nil || keys.Has(r.position) {
			continue
		}
		delay := g.grace
		if r.isStream {
			delay = 0
		}
		r.timer = time.AfterFunc(delay, func() { r.cancel(ErrKeyMoved) })
	}
}

func (g *gate) Busy(keys exclusive.Set) (busy exclusive.Set) {
	var positions []uint64
	for i := range g.slots {
		if position := g.slots[i].position.Load(); position != 0 {
			positions = append(positions, position)
		}
	}
	g.mu.Lock()
	for r := range g.requests {
		positions = append(positions, r.position)
	}
	g.mu.Unlock()
	slices.Sort(positions)
	for _, position := range positions {
		if keys.Contains(position) {
			busy = busy.Add(exclusive.Range{First: position, Last: position})
		}
	}
	return busy
}

func (g *gate) Note(isOn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := *g.state.Load()
	if state.noted = nil; isOn {
		state.noted = new([len(exclusive.Bitmap{}) / 4]atomic.Uint32)
	}
	g.state.Store(&state)
}

func (g *gate) Noted() *exclusive.Bitmap {
	var bitmap exclusive.Bitmap
	noted := g.state.Load().noted
	for i := range noted {
		le.PutUint32(bitmap[4*i:], noted[i].Load())
	}
	return &bitmap
}
