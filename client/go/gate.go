// SPDX-License-Identifier: MIT

package regfast

// This file admits the requests of an exclusive member.

import (
	"context"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"regfast/internal/exclusive"
)

// The gate has 2^slotBits slots, of which a request tries slotProbes before it takes the lock.
const (
	slotBits   = 9
	slotProbes = 8
)

// A gate admits the requests for served keys, and knows those in progress.
//
// A request publishes its position, and then checks that the state is still the same. To stop keys, the
// machine publishes a state, and then looks for positions. So at least one of the two sees the other.
type gate struct {
	slots [1 << slotBits]struct {
		// position is 0 if the slot is free.
		position atomic.Uint64
		// The padding gives each slot a cache line of its own.
		_ [56]byte
	}
	// state is written only with mu held.
	state atomic.Pointer[gateState]
	// No request is admitted after openUntil, which is a duration since started. Each step moves that time on,
	// so the gate closes only if the process has been paused.
	openUntil atomic.Int64
	started   time.Time
	// servedChanged wakes the timers of the map.
	servedChanged chan struct{}
	// steps wakes the machine.
	steps chan struct{}
	// A request that only reads is canceled when its key has been stopped for readGrace, and one that may write
	// after writeGrace.
	readGrace, writeGrace time.Duration

	mu sync.Mutex
	// requests has the requests that can be canceled, or have found no slot.
	requests map[*admittedRequest]bool
	// used has the tracked positions that have been used.
	used map[uint64]bool
	// holds is nil without a map. With one, only the accesses of the map use the slots.
	holds map[string]hold
	// idleTasks has the key for which each call of Run waits.
	idleTasks map[chan struct{}]string
}

func (g *gate) init(started time.Time, handoverTimeout time.Duration) {
	g.started = started
	g.servedChanged = make(chan struct{}, 1)
	g.state.Store(&gateState{served: newIndex(nil), tracked: newIndex(nil)})
	g.steps = make(chan struct{}, 1)
	g.readGrace = handoverTimeout / 10
	g.writeGrace = handoverTimeout
	g.requests = map[*admittedRequest]bool{}
	g.used = map[uint64]bool{}
	g.idleTasks = map[chan struct{}]string{}
}

// A hold counts the admitted requests for one key. It admits the accesses of the map after the key has stopped.
// Those do not count, so they cannot keep the key from moving by overlapping each other.
type hold struct {
	requests int
	// state has admitted one of the requests.
	state *gateState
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
	// starts maps the upper bits of a position to the first range that may have it.
	starts []uint32
}

func newIndex(ranges exclusive.Set) *index {
	size := bits.Len(uint(len(ranges))) + 2
	x := &index{ranges: ranges, shift: uint8(64 - size), starts: make([]uint32, 1<<size)}
	i := 0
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

// An admittedRequest is a request, a stream, a task or an access of the map that does not use a slot.
type admittedRequest struct {
	key      string
	position uint64
	// cancel may be nil.
	cancel     context.CancelCauseFunc
	isStream   bool
	isReadOnly bool
	// isAccess is set for an access of the map.
	isAccess bool
	// timer cancels the request. It is nil until the key has stopped.
	timer *time.Timer
}

func (s *gateState) find(key string) (position uint64, isServed bool) {
	position = positionOf(s.placement, key)
	return position, s.served.has(position)
}

func (g *gate) now() time.Duration { return time.Since(g.started) }

// isOpen reads the clock first, so that keepOpenUntil wakes every caller that has found the gate closed.
func (g *gate) isOpen() bool { return g.now() <= time.Duration(g.openUntil.Load()) }

func (g *gate) keepOpenUntil(deadline time.Duration) {
	previous := time.Duration(g.openUntil.Swap(int64(deadline)))
	if g.now() > previous {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.wakeTasksAndTimers()
	}
}

// serves reports whether a request for a key would be admitted now.
func (g *gate) serves(key string) bool {
	_, isServed := g.state.Load().find(key)
	return isServed && g.isOpen()
}

// enter admits a request without a lock. It may fail although the key is served.
func (g *gate) enter(key string, a *Admission) bool {
	state := g.state.Load()
	position, isServed := state.find(key)
	if !isServed || position == 0 || !g.isOpen() {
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
			a.gate = g
			a.state = state
			a.position = position
			a.slot = slot
			return true
		}
		slot.Store(0)
		// The machine may have seen the position.
		g.wake()
		break
	}
	return false
}

// add returns the zero value if the key is not served.
func (g *gate) add(key string, request *admittedRequest) Admission {
	g.mu.Lock()
	defer g.mu.Unlock()
	state := g.state.Load()
	isOpen := g.isOpen()
	if h, ok := g.holds[key]; ok && request.isAccess {
		isOpen = true
		state = h.state
	}
	position, isServed := state.find(key)
	request.key = key
	request.position = position
	if !isServed || !isOpen {
		return Admission{}
	}
	if g.holds != nil && !request.isAccess {
		g.holds[key] = hold{g.holds[key].requests + 1, state}
	}
	g.requests[request] = true
	return Admission{gate: g, state: state, position: position, request: request}
}

// markStream makes an admitted request end at once when its key stops.
func (g *gate) markStream(request *admittedRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	request.isStream = true
	if request.timer != nil {
		request.timer.Reset(0)
	}
}

func (g *gate) remove(request *admittedRequest) {
	g.mu.Lock()
	delete(g.requests, request)
	if !request.isAccess {
		g.releaseHold(request.key)
	}
	g.mu.Unlock()
	if request.timer != nil {
		request.timer.Stop()
	}
	if request.cancel != nil {
		request.cancel(nil)
	}
}

func (g *gate) releaseHold(key string) {
	if h := g.holds[key]; h.requests > 1 {
		g.holds[key] = hold{h.requests - 1, h.state}
	} else {
		delete(g.holds, key)
	}
}

// wake asks for a step of the machine.
func (g *gate) wake() { notify(g.steps) }

// notify signals a channel with a buffer of one, unless a signal is pending.
func notify(signals chan struct{}) {
	select {
	case signals <- struct{}{}:
	default:
	}
}

func (g *gate) noteUse(position uint64) {
	if !g.state.Load().tracked.has(position) {
		return
	}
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

// graceOf returns how long a request may go on after its key has stopped.
func (g *gate) graceOf(request *admittedRequest) time.Duration {
	switch {
	case request.isStream:
		return 0
	case request.isReadOnly:
		return g.readGrace
	}
	return g.writeGrace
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
	g.publish(func(s *gateState) {
		s.placement = keys.Placement
		s.served = served
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeTasksAndTimers()
	for r := range g.requests {
		if r.cancel == nil || r.timer != nil || served.has(r.position) {
			continue
		}
		r.timer = time.AfterFunc(g.graceOf(r), func() { r.cancel(ErrKeyMoved) })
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
