// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// dueIn returns a value that dueOf understands.
func dueIn(delay time.Duration) string { return fmt.Sprint(time.Now().Add(delay).UnixNano()) }

// dueOf panics for a value that is no time.
func dueOf(value []byte) time.Time {
	switch string(value) {
	case "never":
		return time.Time{}
	case "distant":
		return time.Unix(math.MaxInt64/2, 0)
	}
	return time.Unix(0, Must(strconv.ParseInt(string(value), 10, 64)))
}

func startTimers(t *testing.T, c *regfast.Client, onDue func(string, []byte) ([]byte, error)) mapper {
	values := regfast.NewMap(unchanged, unchanged)
	values.Due = dueOf
	values.OnDue = onDue
	s := service("a")
	s.Exclusive = &regfast.Exclusive{Map: values}
	return mapper{serveExclusive(t, c, s, nil), values}
}

func (m mapper) put(ctx context.Context, key, value string) {
	Must(m.Update(ctx, key, func([]byte, bool) ([]byte, error) { return []byte(value), nil }))
}

func (m mapper) wantKeys(t *testing.T, want ...string) {
	t.Helper()
	if got := slices.Sorted(m.Keys()); !slices.Equal(got, want) {
		t.Errorf("got the keys %v, want %v", got, want)
	}
}

func TestOnDueNeedsDue(t *testing.T) {
	values := regfast.NewMap(unchanged, unchanged)
	values.OnDue = func(_ string, value []byte) ([]byte, error) { return value, nil }
	s := service("a")
	s.Exclusive = &regfast.Exclusive{Map: values, Secret: Secret}
	wantError(t, errOf(Start(t, 1).Client().Register(s)), regfast.ErrInvalid)
	mapper{Map: values}.wantKeys(t)
}

func TestAListingHoldsUpNeitherUpdatesNorMoves(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	old := startTimers(t, client, nil).ready(t)
	for _, key := range someKeys {
		old.put(ctx, key, "never")
	}
	var deleted []string
	var successor mapper
	for key := range old.Keys() {
		Must(old.Update(ctx, key, func([]byte, bool) ([]byte, error) { return nil, regfast.DeleteKey }))
		deleted = append(deleted, key)
		successor = startTimers(t, client, nil).ready(t)
	}
	remaining := slices.DeleteFunc(slices.Sorted(slices.Values(someKeys)), func(key string) bool { return key == deleted[0] })
	successor.wantKeys(t, remaining...)
	old.wantKeys(t)
}

func TestOnlyDueValuesExpireAlsoAfterAMove(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	old := startTimers(t, client, nil).ready(t)
	kept := []string{"broken", "distant", "never"}
	for _, key := range kept {
		old.put(ctx, key, dueIn(time.Second))
		old.put(ctx, key, key)
	}
	old.put(ctx, "past", "0")
	old.want(ctx, t, "past", "")
	old.wantKeys(t, kept...)
	old.put(ctx, "soon", dueIn(2*time.Second))

	successor := startTimers(t, client, nil).ready(t)
	Until(t, "the due values are deleted", func() bool { return successor.Len() == len(kept) })
	Until(t, "Due has been tried again", func() bool { return successor.HandoverStats().TimersFailed >= 4 })
	successor.wantKeys(t, kept...)
}

func TestAFailingTimerKeepsItsValueAndWaitsLongerEachTime(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	calls := map[string]*atomic.Int64{"error": {}, "panic": {}, "unchanged": {}, "now": {}}
	m := startTimers(t, client, func(key string, value []byte) ([]byte, error) {
		calls[key].Add(1)
		switch key {
		case "error":
			return nil, io.EOF
		case "panic":
			panic("in a timer")
		case "now":
			defer time.Sleep(time.Millisecond)
			return []byte(dueIn(0)), nil
		}
		return value, nil
	}).ready(t)
	start := time.Now()
	for key := range calls {
		m.put(ctx, key, dueIn(0))
	}
	for _, count := range calls {
		Until(t, "the timer has been repeated", func() bool { return count.Load() >= 5 })
	}
	for key, count := range calls {
		if n := count.Load(); float64(n) > 1+math.Log2(10*time.Since(start).Seconds()+1.1) {
			t.Errorf("%s: %d calls in %v", key, n, time.Since(start))
		}
	}
	m.wantKeys(t, "error", "now", "panic", "unchanged")
}

func TestTimersThatHangDelayNoOtherKey(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	hasFired := make(chan struct{})
	m := startTimers(t, client, func(key string, _ []byte) ([]byte, error) {
		if key == "last" {
			close(hasFired)
		}
		<-hasFired
		return nil, regfast.DeleteKey
	}).ready(t)
	for _, key := range append(slices.Clone(someKeys), "last") {
		m.put(ctx, key, dueIn(0))
	}
	Until(t, "all timers have fired", func() bool { return m.Len() == 0 && m.CountKeysInUse() == 0 })
}

func TestTheTimerOfAStoppedKeyFiresAtItsNextHolder(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	old := startTimers(t, client, func(string, []byte) ([]byte, error) { panic("the key has stopped") }).ready(t)
	stream, admission, err := old.AcquireContext(ctx, "key", true)
	Check(err)
	var firings atomic.Int64
	successor := startTimers(t, client, func(string, []byte) ([]byte, error) {
		firings.Add(1)
		return []byte("never"), nil
	})
	<-stream.Done()
	old.put(ctx, "key", "0")
	time.Sleep(100 * time.Millisecond)
	old.wantKeys(t)
	admission.Release()
	Until(t, "the timer has fired", func() bool {
		value, _, _ := successor.Get(ctx, "key")
		return string(value) == "never"
	})
	if firings.Load() != 1 || old.HandoverStats().TimersFailed != 0 {
		t.Errorf("it has fired %d times at the successor, and the old member has %+v", firings.Load(), old.HandoverStats())
	}
}

func TestTheTimerOfABusyKeyFires(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	m := startTimers(t, client, func(string, []byte) ([]byte, error) { return []byte("never"), nil }).ready(t)
	due := []byte(dueIn(100 * time.Millisecond))
	keepDueTime := func(value []byte, exists bool) ([]byte, error) {
		time.Sleep(5 * time.Millisecond)
		if !exists {
			return due, nil
		}
		return value, nil
	}
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for value := due; string(value) != "never" && ctx.Err() == nil; {
				value = Must(m.Update(ctx, "key", keepDueTime))
			}
		})
	}
	writers.Wait()
	Check(ctx.Err())
}

func TestTheRunningTimersAreBoundedAndTheirValuesRemain(t *testing.T) {
	const bound = 1024
	ctx, client := begin(t), Start(t, 1).Client()
	var calls atomic.Int64
	m := startTimers(t, client, func(string, []byte) ([]byte, error) {
		calls.Add(1)
		<-ctx.Done()
		return nil, regfast.DeleteKey
	}).ready(t)
	for i := range 2 * bound {
		m.put(ctx, strconv.Itoa(i), "0")
	}
	Until(t, "the timers are running", func() bool { return calls.Load() >= bound })
	time.Sleep(100 * time.Millisecond)
	Check(m.Shutdown(ctx))
	if count := len(m.remaining()); calls.Load() != bound || count != 2*bound {
		t.Errorf("%d timers have started, and %d values remain", calls.Load(), count)
	}
	Until(t, "the abandoned timers hold no key", func() bool { return m.CountKeysInUse() == 0 })
}
