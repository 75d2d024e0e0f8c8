// SPDX-License-Identifier: MIT

package regfast

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"regfast/internal/exclusive"
)

const (
	slotBits   = 9
	slotProbes = 8
)

var (
	errKeyTooLong = fmt.Errorf("%w: the key is too long", ErrInvalid)
	errNotHeld    = fmt.Errorf("%w: this member does not hold the key; retry at its owner", ErrMisdirected)
)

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
// requests may be admitted for one key. For a held key it does not allocate, and usually takes no lock,
// unless the member has a [Map].
//
// It waits for a key that is on its way here, until ctx ends or for at most twice the HandoverTimeout. It
// fails with [ErrMisdirected] if the client should retry. A key that is only accepted comes without entries,
// and its writes do not move. It fails with [ErrInvalid] for a key of more than 65264 bytes, which could not move.
//
// Without Exclusive it checks the owner as [Registration.CheckOwner] describes, and keeps nothing.
func (r *Registration) Acquire(ctx context.Context, key string, accept ...Accept) (a Admission, err error) {
	e := r.exclusive
	if e == nil {
		return a, r.checkRing(ctx, key, accept)
	}
	if e.holds == nil && len(key) <= exclusive.MaxKeySize && e.gate.enter(key, &a) {
		return a, nil
	}
	return e.await(ctx, key, accept, &admitted{})
}

// AcquireContext is like Acquire for a request that may be long. The context that it returns ends with the
// release, or with the cause [ErrKeyMoved] when the key has to move: at once for a stream, and otherwise
// after a tenth of the HandoverTimeout. The key is unavailable from when it has to move until the release.
func (r *Registration) AcquireContext(ctx context.Context, key string, isStream bool, accept ...Accept) (context.Context, Admission, error) {
	e := r.exclusive
	if e == nil {
		return ctx, Admission{}, r.checkRing(ctx, key, accept)
	}
	limited, cancel := context.WithCancelCause(ctx)
	request := &admitted{cancel: cancel, isStream: isStream}
	a, err := e.await(ctx, key, accept, request)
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
	state := g.state.Load()
	if state.tracked.has(a.position) {
		g.noteUse(a.position)
	}
	if a.slot != nil {
		a.slot.Store(0)
	} else {
		g.remove(a.request)
	}
	if g.state.Load().served != a.state.served { // the key may have stopped
		g.wake()
	}
}

// await adds a request to the gate once its key is held.
func (e *exclusiveMember) await(ctx context.Context, key string, accept []Accept, request *admitted) (Admission, error) {
	if err := checkMovableKey(key); err != nil {
		return Admission{}, err
	}
	a := e.gate.add(key, request)
	if a.gate != nil {
		return a, nil
	}
	limited, cancel := context.WithTimeout(ctx, 2*e.limit)
	defer cancel()
	position := func(p exclusive.Placement) uint64 { return positionOf(p, key) }
	err := e.mu.await(limited, func() bool {
		a, e.waiting[request] = e.gate.add(key, request), true
		return a.gate != nil || !e.machine.Awaits(position)
	})
	e.mu.Lock()
	delete(e.waiting, request)
	e.mu.Unlock()
	switch {
	case err != nil:
		return a, fmt.Errorf("%w; waiting for its entries: %w", errNotHeld, err)
	case a.gate != nil || len(accept) > 0 && e.registration.isAccepted(ctx, key, accept):
		return a, nil
	}
	return a, errNotHeld
}

// Awaited is part of [exclusive.Host].
func (e *exclusiveMember) Awaited() exclusive.Set {
	positions := map[uint64]bool{}
	for request := range e.waiting {
		if positions[request.position] = true; len(positions) == exclusive.MaxAwaited {
			break
		}
	}
	return exclusive.SetOf(positions)
}

func checkMovableKey(key string) error {
	if len(key) > exclusive.MaxKeySize {
		return fmt.Errorf("%w: it has %d bytes, and an exclusive member allows %d", errKeyTooLong, len(key), exclusive.MaxKeySize)
	}
	return nil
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

	mu        sync.Mutex
	requests  map[*admitted]bool       // those that can be canceled, or have found no slot
	used      map[uint64]bool          // the tracked positions whose requests have finished
	holds     map[string]hold          // by key; nil without a map, and otherwise only its accesses use the slots
	idleTasks map[chan struct{}]string // the keys for which calls of Run wait
}

// A hold counts the admitted requests for one key. It admits the accesses of the map after the key has stopped.
// Those do not count, so they cannot keep the key from moving by overlapping each other.
type hold struct {
	requests int
	state    *gateState // that has admitted one of them
}

// A gateState never changes.
type gateState struct {
	placement       exclusive.Placement
	served, tracked *index
}

// An index is a set that finds a position with few reads.
type index struct {
	ranges exclusive.Set
	shift  uint8
	starts []uint32 // by a position's upper bits, the first range that may have it
}

func newIndex(ranges exclusive.Set) *index {
	size := bits.Len(uint(len(ranges))) + 2
	x, i := &index{ranges: ranges, shift: uint8(64 - size), starts: make([]uint32, 1<<size)}, 0
	for n := range x.starts {
		for i < len(ranges) && ranges[i].Last < uint64(n)<<x.shift {
			i++
		}
		x.starts[n] = uint32(i)
	}
	return x
}

func (x *index) has(position uint64) bool {
	for _, r := range x.ranges[x.starts[position>>x.shift]:] {
		if position <= r.Last {
			return position >= r.First
		}
	}
	return false
}

type admitted struct {
	key      string
	position uint64
	cancel   context.CancelCauseFunc // may be nil
	isStream bool
	isAccess bool        // of the map
	timer    *time.Timer // that cancels it, once its key has stopped
}

func (s *gateState) find(key string) (position uint64, isHeld bool) {
	position = positionOf(s.placement, key)
	return position, s.served.has(position)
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
		if g.state.Load() == state {
			a.gate, a.state, a.position, a.slot = g, state, position, slot
			return true
		}
		slot.Store(0)
		g.wake() // the machine may have seen the position
		break
	}
	return false
}

// add returns the zero value if the key is not held.
func (g *gate) add(key string, request *admitted) Admission {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := g.state.Load()
	if h, ok := g.holds[key]; ok && request.isAccess {
		state = h.state
	}
	position, isHeld := state.find(key)
	if request.key, request.position = key, position; !isHeld {
		return Admission{}
	}
	if g.holds != nil && !request.isAccess {
		g.holds[key] = hold{g.holds[key].requests + 1, state}
	}
	g.requests[request] = true
	return Admission{gate: g, state: state, position: position, request: request}
}

// markStream makes an admitted request end at once when its key stops.
func (g *gate) markStream(request *admitted) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if request.isStream = true; request.timer != nil {
		request.timer.Reset(0)
	}
}

func (g *gate) remove(request *admitted) {
	g.mu.Lock()
	delete(g.requests, request)
	switch h := g.holds[request.key]; {
	case request.isAccess:
	case h.requests > 1:
		g.holds[request.key] = hold{h.requests - 1, h.state}
	default:
		delete(g.holds, request.key)
	}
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

func (g *gate) noteUse(position uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.used) <= exclusive.MaxUsed {
		g.used[position] = true
	}
}

// publish replaces the state with a changed copy.
func (g *gate) publish(change func(*gateState)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := *g.state.Load()
	change(&state)
	g.state.Store(&state)
}

// The remaining methods are part of [exclusive.Host].

func (g *gate) Track(keys exclusive.Set) {
	tracked := newIndex(keys)
	g.publish(func(s *gateState) { s.tracked = tracked })
}

func (g *gate) TakeUsed() exclusive.Set {
	g.mu.Lock()
	used := g.used
	g.used = map[uint64]bool{}
	g.mu.Unlock()
	if len(used) > exclusive.MaxUsed {
		return exclusive.All
	}
	return exclusive.SetOf(used)
}

func (g *gate) Admit(keys exclusive.Keys) {
	served := newIndex(keys.Ranges)
	g.publish(func(s *gateState) { s.placement, s.served = keys.Placement, served })
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeTasks()
	for r := range g.requests {
		if r.cancel == nil || r.timer != nil || served.has(r.position) {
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
	if len(keys) == 0 {
		return nil
	}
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
	positions = slices.DeleteFunc(positions, func(position uint64) bool { return !keys.Contains(position) })
	slices.Sort(positions)
	for _, position := range positions {
		busy = busy.Add(exclusive.Range{First: position, Last: position})
	}
	return busy
}
