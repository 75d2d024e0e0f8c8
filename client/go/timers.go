// SPDX-License-Identifier: MIT

package regfast

// This file lets the values of a map expire, and fires their timers.

import (
	"errors"
	"sync"
	"time"

	"regfast/internal/exclusive"
	"regfast/internal/store"
)

const (
	firstTimerRetry = 100 * time.Millisecond
	longestRetry    = time.Minute
	// The timers notice a step of the wall clock within longestTimerSleep.
	longestTimerSleep = time.Minute

	// Up to maxFirings timers run at once. One that takes longer than slowFiring no longer counts, so that it
	// delays no other key.
	maxFirings = 16
	slowFiring = 10 * time.Millisecond
	// maxRunningTimers includes the slow ones. Each keeps its key from moving.
	maxRunningTimers = 1024

	// Due times are limited to this many seconds after 1970, so that their microseconds cannot overflow.
	latestDueSeconds = 1 << 42
)

var errTimerAbandoned = errors.New("the member is leaving, and has abandoned a call of OnDue after the HandoverTimeout; give OnDue a shorter time limit")

// retryDelay doubles the first delay for each retry.
func retryDelay(first time.Duration, retries int) time.Duration {
	return min(first<<min(retries, 16), longestRetry)
}

func retrySchedule(due int64, retries int) store.Schedule {
	fireAt := time.Now().Add(retryDelay(firstTimerRetry, retries))
	return store.Schedule{Due: due, FireAt: fireAt.UnixMicro(), Retries: retries + 1}
}

// dueMicros rounds up, so that no timer fires early. It returns 0 only for the zero time.
func dueMicros(t time.Time) int64 {
	switch {
	case t.IsZero():
		return 0
	case t.Unix() < 1:
		return 1
	case t.Unix() > latestDueSeconds:
		return latestDueSeconds * 1e6
	}
	return t.Add(time.Microsecond - 1).UnixMicro()
}

func isDue(schedule store.Schedule) bool {
	return schedule.Due != 0 && schedule.Due <= time.Now().UnixMicro()
}

// hasExpired reports whether the value with a timer is hidden. The timer may be nil.
func (m *Map[V]) hasExpired(t *store.Timer) bool {
	return t != nil && m.OnDue == nil && isDue(t.Schedule)
}

// schedule calls Due. If that fails, the value is not due, and its timer only repeats the call.
func (m *Map[V]) schedule(key string, value V, retries int) store.Schedule {
	if m.Due == nil {
		return store.Schedule{}
	}
	var due int64
	err := guarded(func() error {
		due = dueMicros(m.Due(value))
		return nil
	})
	if err != nil {
		m.reportTimerFailure(key, err)
		return retrySchedule(store.Never, retries)
	}
	return store.Schedule{Due: due, FireAt: due}
}

func (m *encodedMap) reportTimerFailure(key string, err error) {
	h := m.host.Load()
	h.timersFailed.Add(1)
	h.warnRarely("regfast: the map's Due or OnDue has failed, so the value stays, and is tried again", "key", cleanText(key), "error", err)
}

// runTimers fires the timers until the member begins to leave, and abandons those that then take too long.
func (m *Map[V]) runTimers(h *machineHost) {
	firings := make(chan struct{}, maxFirings)
	running := make(chan struct{}, maxRunningTimers)
	for h.staying.Err() == nil {
		if len(h.servedChanged) > 0 {
			<-h.servedChanged
			m.entries.Unpark(h.serves)
		}
		t, nextFireAt := m.entries.PopTimer(time.Now().UnixMicro())
		if t == nil {
			m.awaitTimer(h, nextFireAt)
		} else {
			m.startFiring(h, t, firings, running)
		}
	}
	sleep(h.ctx, h.timeout)
	close(m.timersAbandoned)
}

func (m *encodedMap) awaitTimer(h *machineHost, fireAt int64) {
	micros := min(fireAt-time.Now().UnixMicro(), longestTimerSleep.Microseconds())
	select {
	case <-time.After(time.Duration(micros) * time.Microsecond):
	case <-m.entries.HasEarlierTimer():
	case <-h.servedChanged:
		m.entries.Unpark(h.serves)
	case <-h.staying.Done():
	}
}

// startFiring admits a timer like a request, so that its key cannot move before the result is stored.
func (m *Map[V]) startFiring(h *machineHost, t *store.Timer, firings, running chan struct{}) {
	select {
	case running <- struct{}{}:
	case <-h.staying.Done():
		return
	}
	admission := h.gate.add(t.Key, &admittedRequest{})
	if admission.gate == nil {
		<-running
		m.entries.Park(t)
		return
	}
	firings <- struct{}{}
	makeRoom := sync.OnceFunc(func() { <-firings })
	slow := time.AfterFunc(slowFiring, makeRoom)
	go func() {
		defer func() { <-running }()
		defer makeRoom()
		defer slow.Stop()
		defer admission.Release()
		err := guarded(func() error {
			return m.withLock(t.Key, func() error { return m.fire(admission.state.placement, t) })
		})
		if err != nil && !h.hasLeft.Load() {
			m.entries.Reschedule(t, retrySchedule(t.Due, t.Retries))
			m.reportTimerFailure(t.Key, err)
		}
	}()
}

// fire deletes or updates a due value. It notes no use, so that a timer never decides a conflict.
func (m *Map[V]) fire(placement exclusive.Placement, t *store.Timer) error {
	encoded, current, _ := m.entries.Get(placement, t.Key)
	if current != t {
		return nil
	}
	// The key may have stopped, or leaving may have begun, while the timer waited for its turn.
	if h := m.host.Load(); !h.serves(t.Key) || h.staying.Err() != nil {
		m.entries.Reschedule(t, t.Schedule)
		return nil
	}
	value, err := m.decode(encoded)
	if err != nil {
		return err
	}
	if schedule := m.schedule(t.Key, value, t.Retries); !isDue(schedule) {
		m.entries.Reschedule(t, schedule)
		return nil
	}
	if m.OnDue == nil {
		return m.remove(placement, t.Key)
	}
	return m.callOnDue(placement, t, value)
}

func (m *Map[V]) callOnDue(placement exclusive.Placement, t *store.Timer, value V) error {
	startedAt := time.Now().UnixMicro()
	value, err := m.awaitOnDue(t.Key, value)
	if errors.Is(err, DeleteKey) {
		return m.remove(placement, t.Key)
	}
	if err != nil {
		return err
	}
	next := m.schedule(t.Key, value, t.Retries)
	// A periodic timer that has fallen behind would never catch up if its delay grew.
	isCatchingUp := next.Due > t.Due && next.Due < startedAt
	if isCatchingUp {
		next = retrySchedule(next.Due, 0)
	} else if isDue(next) || next.Due == t.Due {
		next = retrySchedule(next.Due, t.Retries)
	}
	return m.save(placement, t.Key, value, next)
}

// awaitOnDue calls OnDue in another goroutine, so that an abandoned call holds neither its key's lock nor its admission.
func (m *Map[V]) awaitOnDue(key string, value V) (V, error) {
	var result V
	done := make(chan error, 1)
	go func() {
		done <- guarded(func() (err error) {
			result, err = m.OnDue(key, value)
			return err
		})
	}()
	select {
	case err := <-done:
		return result, err
	case <-m.timersAbandoned:
		var zero V
		return zero, errTimerAbandoned
	}
}
