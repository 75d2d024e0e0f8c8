// SPDX-License-Identifier: MIT

package store

// This file orders the values by the times at which they are due. Times are microseconds since 1970.

import (
	"math"
	"strings"

	"github.com/tidwall/btree"
)

// Never is later than all times.
const Never = math.MaxInt64

// A Schedule says when a value needs attention. The zero value means that it never does.
type Schedule struct {
	// Due is the time that the application has computed from the value, or Never if that has failed.
	Due int64
	// FireAt is when the timer fires. It differs from Due after a firing that has not succeeded.
	FireAt int64
	// Retries counts those firings.
	Retries int
}

// A Timer belongs to one value, and never changes. It is current until the value is deleted or gets another schedule.
// A current timer is either in the queue, or parked, or with the caller of PopTimer.
type Timer struct {
	Schedule
	Key    string
	number uint64
}

// A queuedTimer repeats the fields that order a timer, so that a search follows no pointer.
type queuedTimer struct {
	fireAt int64
	number uint64
	timer  *Timer
}

func (t *Timer) queued() queuedTimer { return queuedTimer{t.FireAt, t.number, t} }

type timers struct {
	queue *btree.BTreeG[queuedTimer]
	// hint speeds up the usual case, in which a new timer is the latest.
	hint       btree.PathHint
	parked     map[*Timer]bool
	lastNumber uint64
	// nextFireAt is the time that PopTimer has last returned. An earlier timer signals hasEarlier.
	nextFireAt int64
	hasEarlier chan struct{}
}

func newTimers() timers {
	isLess := func(a, b queuedTimer) bool {
		if a.fireAt != b.fireAt {
			return a.fireAt < b.fireAt
		}
		return a.number < b.number
	}
	return timers{
		queue:      btree.NewBTreeGOptions(isLess, btree.Options{Degree: 16, NoLocks: true}),
		parked:     map[*Timer]bool{},
		hasEarlier: make(chan struct{}, 1),
	}
}

// create returns nil for the zero schedule.
func (ts *timers) create(key string, schedule Schedule) *Timer {
	if schedule == (Schedule{}) {
		return nil
	}
	ts.lastNumber++
	// The key may be a part of a long string, which the timer must not keep in memory.
	t := &Timer{Schedule: schedule, Key: strings.Clone(key), number: ts.lastNumber}
	ts.enqueue(t)
	return t
}

func (ts *timers) enqueue(t *Timer) {
	ts.queue.SetHint(t.queued(), &ts.hint)
	if t.FireAt >= ts.nextFireAt {
		return
	}
	select {
	case ts.hasEarlier <- struct{}{}:
	default:
	}
}

// remove ignores nil.
func (ts *timers) remove(t *Timer) {
	if t != nil {
		ts.queue.Delete(t.queued())
		delete(ts.parked, t)
	}
}

// PopTimer takes a timer that fires by now out of the queue. Without one, it returns when the next one fires, or Never.
func (s *Store) PopTimer(now int64) (t *Timer, nextFireAt int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, exists := s.timers.queue.Min()
	if !exists {
		first.fireAt = Never
	}
	s.timers.nextFireAt = first.fireAt
	if first.fireAt > now {
		return nil, first.fireAt
	}
	s.timers.queue.PopMin()
	return first.timer, first.fireAt
}

// HasEarlierTimer signals that a timer may fire before the time that PopTimer has returned.
func (s *Store) HasEarlierTimer() <-chan struct{} { return s.timers.hasEarlier }

// Reschedule gives the value of a timer another schedule, if the timer is still current.
func (s *Store) Reschedule(t *Timer, schedule Schedule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.tree.Get(s.placed(probe(t.Key)))
	if e.timer == t {
		e.timer = s.timers.create(t.Key, schedule)
		s.tree.Set(e)
	}
}

// Park sets a timer aside while its key is not served, if the timer is still current.
func (s *Store) Park(t *Timer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, _ := s.tree.Get(s.placed(probe(t.Key)))
	if e.timer == t {
		s.timers.parked[t] = true
	}
}

// Unpark returns the parked timers of the served keys to the queue.
func (s *Store) Unpark(isServed func(key string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.timers.parked {
		if isServed(t.Key) {
			delete(s.timers.parked, t)
			s.timers.enqueue(t)
		}
	}
}
