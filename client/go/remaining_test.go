// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// remaining has the value "failed" for each entry with an error.
func (m mapper) remaining() map[string]string {
	values := map[string]string{}
	for entry, err := range m.Remaining() {
		values[entry.Key] = string(entry.Value)
		if err != nil {
			values[entry.Key] = "failed"
		}
	}
	return values
}

func (m mapper) wantRemaining(t *testing.T, want map[string]string) {
	t.Helper()
	if got := m.remaining(); !maps.Equal(got, want) {
		t.Errorf("%v remains, want %v", got, want)
	}
}

func TestRemainingFollowsLeavingAndGoesOnAfterAnUnreadableValue(t *testing.T) {
	ctx := begin(t)
	m := startMapper(t, Start(t, 1).Client(), service("a"), unchanged, failOnRequest).ready(t)
	for _, key := range []string{"error", "panic", "valid", "deleted"} {
		m.put(ctx, key, key)
	}
	Check(m.Delete(ctx, "deleted"))
	m.wantRemaining(t, map[string]string{"": "failed"})
	_, err := m.Update(ctx, "valid", func([]byte, bool) ([]byte, error) { return []byte("late"), m.Shutdown(ctx) })
	wantError(t, err, regfast.ErrClosed)
	for range 2 {
		m.wantRemaining(t, map[string]string{"error": "failed", "panic": "failed", "valid": "valid"})
	}
}

func TestExactlyTheSuccessfulWritesRemainAfterClose(t *testing.T) {
	ctx := begin(t)
	m := startMapper(t, Start(t, 1).Client(), service("a"), unchanged, unchanged).ready(t)
	var counts [4]int
	var writers sync.WaitGroup
	for i := range counts {
		writers.Go(func() {
			for m.append(ctx, someKeys[i], "+") == nil {
				counts[i]++
			}
		})
	}
	Until(t, "all writers are running", func() bool { return m.Len() == len(counts) })
	Check(m.Close())
	values := m.remaining()
	writers.Wait()
	for i, count := range counts {
		if got := len(values[someKeys[i]]); got != count {
			t.Errorf("%d of %d writes remain", got, count)
		}
	}
}

func TestTheValuesAreInDoubtIfTheGroupGoesOn(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	a := startMapper(t, client, service("a"), unchanged, unchanged).ready(t)
	for _, key := range someKeys {
		a.put(ctx, key, "value")
	}
	b := startMapper(t, client, service("b"), unchanged, unchanged).ready(t)
	Until(t, "the sent values are dropped", func() bool { return a.Len()+b.Len() == len(someKeys) })
	if err := a.Close(); !strings.Contains(fmt.Sprint(err), "Map.Remaining") {
		t.Errorf("Close has returned %v", err)
	}
	doubtful := 0
	for entry := range a.Remaining() {
		if entry.InDoubt {
			doubtful++
		}
	}
	if want := len(someKeys) - b.Len(); doubtful != want {
		t.Errorf("%d values are in doubt, want %d", doubtful, want)
	}
}

func TestASampleDoesNotRemain(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	a := startMapper(t, client, service("a"), unchanged, unchanged).ready(t)
	a.put(ctx, "first", "value")
	a.put(ctx, "second", "value")
	mayDecode := make(chan struct{}, 1)
	mayDecode <- struct{}{}
	joiner := startMapper(t, client, service("b"), unchanged, func(value []byte) ([]byte, error) {
		<-mayDecode
		return value, nil
	})
	Until(t, "half of the sample is installed", func() bool { return joiner.Len() == 1 })
	err := joiner.HandOver(ctx)
	close(mayDecode)
	Check(err)
	joiner.wantRemaining(t, nil)
}

func TestAnAccessFromResetNamesItsCause(t *testing.T) {
	ctx, s := begin(t), service("a")
	values := regfast.NewMap(unchanged, unchanged)
	result := make(chan error, 1)
	reset := func(regfast.Keys, string) {
		limited, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		result <- values.Delete(limited, "key")
	}
	s.Exclusive = &regfast.Exclusive{Map: values, Reset: reset, Conflict: reset}
	mapper{serveExclusive(t, Start(t, 1).Client(), s, nil), values}.ready(t)
	if err := <-result; !strings.Contains(fmt.Sprint(err), "must not use the map") {
		t.Errorf("the access has returned %v", err)
	}
	Check(values.Delete(ctx, "key"))
}
