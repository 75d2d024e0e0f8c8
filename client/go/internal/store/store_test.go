// SPDX-License-Identifier: MIT

package store_test

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"

	"regfast"
	"regfast/internal/exclusive"
	. "regfast/internal/registrytest"
	"regfast/internal/store"
)

var everything = exclusive.Keys{Ranges: exclusive.All}

type selection struct {
	Name, Placement string
	Ranges          [][2]string
	Keys            []string
}

func position(digits string) uint64 { return Must(strconv.ParseUint(digits, 16, 64)) }

func (s selection) keys() (keys exclusive.Keys) {
	if s.Placement == "crc32" {
		keys.Placement = exclusive.CRC32
	}
	for _, r := range s.Ranges {
		keys.Ranges = keys.Ranges.Add(exclusive.Range{First: position(r[0]), Last: position(r[1])})
	}
	return keys
}

// pack returns the values in hexadecimal.
func pack(s *store.Store, keys exclusive.Keys) map[string]string {
	packed := map[string]string{}
	Check(s.Pack(keys, func(key string, value []byte) error {
		packed[key] += hex.EncodeToString(value)
		return nil
	}))
	return packed
}

var never store.Schedule

func accept(string, []byte) (store.Schedule, error) { return never, nil }

// The selections for crc32 also make the store change its order, and change it back.
func TestVectors(t *testing.T) {
	var vectors struct {
		Entries []struct {
			Key, Value string
			Positions  map[string]string
		}
		Selections []selection
	}
	Check(json.Unmarshal(Must(os.ReadFile(Path("tests/vectors/handover/map.json"))), &vectors))
	if len(vectors.Entries) == 0 || len(vectors.Selections) == 0 {
		t.Fatal("the file has no vectors")
	}
	for _, v := range vectors.Selections {
		s, selected, others := store.New(), map[string]string{}, map[string]string{}
		for _, e := range vectors.Entries {
			if got := regfast.Position(v.Placement, e.Key); got != position(e.Positions[v.Placement]) {
				t.Errorf("%q has the position %x in %s", e.Key, got, v.Placement)
			}
			Check(s.Install(e.Key, Must(hex.DecodeString(e.Value)), accept))
			if slices.Contains(v.Keys, e.Key) {
				selected[e.Key] = e.Value
			} else {
				others[e.Key] = e.Value
			}
		}
		packed := pack(s, v.keys())
		s.Drop(v.keys())
		if kept := pack(s, everything); !maps.Equal(packed, selected) || !maps.Equal(kept, others) {
			t.Errorf("%s in %s: packed %q, and kept %q", v.Name, v.Placement, packed, kept)
		}
	}
}

func TestPackListsEachKeyOnceWhileTheStoreChanges(t *testing.T) {
	s, packed := store.New(), map[string]int{}
	for i := range 2000 {
		s.Put(exclusive.V2, fmt.Sprint("kept-", i), []byte("first"), never)
		s.Put(exclusive.V2, fmt.Sprint("deleted-", i), nil, never)
	}
	Check(s.Pack(everything, func(key string, _ []byte) error {
		packed[key]++
		s.Put(exclusive.V2, key, []byte("the second"), never)
		s.Delete(exclusive.V2, fmt.Sprint("deleted-", len(packed)))
		return nil
	}))
	for i := range 2000 {
		if count := packed[fmt.Sprint("kept-", i)]; count != 1 {
			t.Fatalf("key %d was packed %d times", i, count)
		}
	}
	if s.Drop(everything); s.Size() != (exclusive.Size{}) {
		t.Errorf("%+v is left", s.Size())
	}
}

func TestAFailedInstallationChangesNothing(t *testing.T) {
	s := store.New()
	Check(s.Install("a", []byte{1}, func(_ string, value []byte) (store.Schedule, error) {
		clear(value)
		return never, nil
	}))
	if s.Install("a", []byte{2}, accept) == nil || s.Install("b", nil, func(string, []byte) (store.Schedule, error) { return never, io.EOF }) != io.EOF {
		t.Error("a second entry or an invalid one was accepted")
	}
	if got := pack(s, everything); got["a"] != "01" || s.Size() != (exclusive.Size{Entries: 1, Bytes: 2}) {
		t.Errorf("the store has %q, and the size %+v", got, s.Size())
	}
}

func TestEachValueHasOneTimerWhichEndsWithIt(t *testing.T) {
	s := store.New()
	put := func(key string, due int64) { s.Put(exclusive.V2, key, nil, store.Schedule{Due: due, FireAt: due}) }
	parkAll := func(now int64, want ...string) {
		t.Helper()
		var keys []string
		for timer, _ := s.PopTimer(now); timer != nil; timer, _ = s.PopTimer(now) {
			keys = append(keys, timer.Key)
			s.Park(timer)
		}
		if !slices.Equal(keys, want) {
			t.Errorf("at %d: got %v, want %v", now, keys, want)
		}
	}
	for _, key := range []string{"later", "deleted", "retried", "kept", "permanent"} {
		put(key, 1)
	}
	put("later", 3)
	put("permanent", 0)
	s.Delete(exclusive.V2, "deleted")
	retried, _ := s.PopTimer(1)
	s.Reschedule(retried, store.Schedule{Due: 1, FireAt: 4, Retries: 1})
	s.Reschedule(retried, never)
	put("retried", 1)
	parkAll(2, "kept")
	parkAll(4, "later", "retried")
	s.Unpark(func(key string) bool { return key == "later" })
	parkAll(4, "later")
	put("queued", 1)
	s.Drop(everything)
	s.Unpark(func(string) bool { return true })
	parkAll(4)
}
