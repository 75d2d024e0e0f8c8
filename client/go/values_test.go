// SPDX-License-Identifier: MIT

package regfast_test

// This file tests the handover of values that are large, slow or unreadable.

import (
	"errors"
	"io"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

var largeValue = strings.Repeat("x", 16<<20+1)

func TestLargeValuesMoveLastAndOneAtATime(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("b")
	a := startKeeper(t, client, service("a"), nil)
	a.fill(ctx, t)
	var isWatching atomic.Bool
	var order []string
	s.Exclusive = &regfast.Exclusive{Install: func(key string, _ []byte) error {
		if isWatching.Load() && (len(order) == 0 || order[len(order)-1] != key) {
			order = append(order, key)
		}
		return nil
	}}
	entries := a.all()
	b := startKeeper(t, client, s, nil)
	Until(t, "b has its keys", func() bool { return b.Ready() == nil && len(a.all())+len(b.all()) == len(entries) })
	var large []string
	for key := range a.all() {
		if len(large) < 2 {
			large = append(large, key)
			a.append(key, largeValue)
		}
	}
	maps.Copy(entries, a.all())
	isWatching.Store(true)
	Check(a.Shutdown(ctx))
	if !maps.EqualFunc(b.all(), entries, func(x, y []string) bool { return strings.Join(x, "") == strings.Join(y, "") }) {
		t.Error("b lacks some entries")
	}
	if last := order[len(order)-2:]; len(b.all()[last[0]]) != 3 || len(b.all()[last[1]]) != 3 {
		t.Errorf("the last keys are %q, want %q", last, large)
	}
}

func TestAMapRefusesALargeValue(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("b")
	a := startKeeper(t, client, service("a"), nil)
	Until(t, "a is ready", func() bool { return a.Ready() == nil })
	values := regfast.NewMap(func(v []byte) ([]byte, error) { return v, nil }, func(v []byte) ([]byte, error) { return v, nil })
	s.Exclusive = &regfast.Exclusive{Map: values}
	b := serveExclusive(t, client, s, nil)
	Until(t, "b is ready", func() bool { return b.Ready() == nil })
	for _, key := range someKeys {
		if a.CheckOwner(ctx, key) == nil {
			a.append(key, largeValue)
			break
		}
	}
	Check(a.SetWeight(ctx, 0))
	a.awaitProblem(t, "rejected")
	if len(a.all()) != 1 || values.Len() != 0 {
		t.Errorf("a has %d keys and b %d, want 1 and 0", len(a.all()), values.Len())
	}
}

// A single member gives all keys to its successor, so the transfer has no position outside its ranges.
func TestKeepAliveOutlastsTheTimeout(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 3 * time.Second
	s.Exclusive = &regfast.Exclusive{Pack: func(keys regfast.Keys, _ func(string, []byte) error) error {
		if keys.IsCopy() || !keys.Includes(someKeys[0]) {
			return nil
		}
		for end := time.Now().Add(s.HandoverTimeout * 3 / 2); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if err := keys.KeepAlive(); err != nil {
				return err
			}
		}
		return nil
	}}
	a := startKeeper(t, client, s, nil)
	entries := a.fill(ctx, t)
	s.Exclusive = nil
	successor := startKeeper(t, client, s, nil)
	Until(t, "the successor has all keys", func() bool { return len(a.all()) == 0 && successor.Ready() == nil })
	successor.want(t, entries)
}

func TestLeaveOutReturnsItsCauseInATestOfPack(t *testing.T) {
	keys := regfast.KeysOf("a")
	if err := keys.LeaveOut("a", io.ErrUnexpectedEOF); !errors.Is(err, io.ErrUnexpectedEOF) || keys.MaxValueSize() != 16<<20 {
		t.Errorf("got %v and the limit %d", err, keys.MaxValueSize())
	}
}
