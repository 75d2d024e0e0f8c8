// SPDX-License-Identifier: MIT

// Package store keeps the encoded values of a regfast.Map in the order of their keys' positions.
package store

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	"regfast/internal/exclusive"
	"regfast/internal/ring"
)

// chunkSize is the number of entries that a scan visits each time that it holds the lock.
const chunkSize = 64

var errSecondEntry = errors.New("the key has several entries, but a map has one value for each key; let the sender pack one")

// An entry without a timer has only one pointer, because the garbage collector follows those of millions.
type entry struct {
	position uint64
	keySize  int
	// data has the key, followed by the value.
	data  string
	timer *Timer
}

func newEntry(key string, value []byte) entry {
	var data strings.Builder
	data.Grow(len(key) + len(value))
	data.WriteString(key)
	data.Write(value)
	return entry{keySize: len(key), data: data.String()}
}

// probe returns an entry with which to search for a key.
func probe(key string) entry { return entry{keySize: len(key), data: key} }

func (e entry) key() string   { return e.data[:e.keySize] }
func (e entry) value() string { return e.data[e.keySize:] }
func (e entry) size() int64   { return int64(len(e.data)) }

func newTree() *btree.BTreeG[entry] {
	isLess := func(a, b entry) bool {
		if a.position != b.position {
			return a.position < b.position
		}
		return a.key() < b.key()
	}
	return btree.NewBTreeGOptions(isLess, btree.Options{Degree: 16, NoLocks: true})
}

// A Store is safe for concurrent use, and shares no memory with its callers. It is ordered by the placement of
// the latest call, because a member that holds all keys keeps them when the placement changes.
type Store struct {
	mu        sync.Mutex
	placement exclusive.Placement
	tree      *btree.BTreeG[entry]
	// bytes is the size of all keys and values.
	bytes int64
	// hint speeds up transfers, whose entries are in order.
	hint     btree.PathHint
	timers   timers
	isSealed bool
}

// New returns an empty store.
func New() *Store { return &Store{tree: newTree(), timers: newTimers()} }

// lock locks mu, and reorders the entries if the placement has changed.
func (s *Store) lock(placement exclusive.Placement) {
	s.mu.Lock()
	if placement == s.placement {
		return
	}
	old := s.tree
	s.placement = placement
	s.tree = newTree()
	for e := range old.Scan {
		s.tree.Set(s.placed(e))
	}
}

// placed returns the entry with its position in the store's placement.
func (s *Store) placed(e entry) entry {
	e.position = ring.Position(s.placement == exclusive.CRC32, e.key())
	return e
}

// Size returns the size of all entries.
func (s *Store) Size() exclusive.Size {
	s.mu.Lock()
	defer s.mu.Unlock()
	return exclusive.Size{Entries: int64(s.tree.Len()), Bytes: s.bytes}
}

// Get returns the value of a key, its timer or nil, and whether the key has a value.
func (s *Store) Get(placement exclusive.Placement, key string) ([]byte, *Timer, bool) {
	s.lock(placement)
	e, exists := s.tree.Get(s.placed(probe(key)))
	s.mu.Unlock()
	return []byte(e.value()), e.timer, exists
}

// Seal makes all later calls of Put and Delete change nothing, and return false.
func (s *Store) Seal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSealed = true
}

// Put adds or replaces a value. The value keeps its timer unless the schedule has another due time or is a further
// retry. So frequent updates neither cancel a timer that is about to fire, nor shorten its delay.
func (s *Store) Put(placement exclusive.Placement, key string, value []byte, schedule Schedule) bool {
	e := newEntry(key, value)
	s.lock(placement)
	defer s.mu.Unlock()
	if s.isSealed {
		return false
	}
	e = s.placed(e)
	var path btree.PathHint
	old, _ := s.tree.GetHint(e, &path)
	e.timer = old.timer
	keepsTimer := old.timer != nil && old.timer.Due == schedule.Due && old.timer.Retries >= schedule.Retries
	if !keepsTimer {
		s.timers.remove(old.timer)
		e.timer = s.timers.create(key, schedule)
	}
	s.tree.SetHint(e, &path)
	s.bytes += e.size() - old.size()
	return true
}

// Delete removes a value, if the key has one.
func (s *Store) Delete(placement exclusive.Placement, key string) bool {
	s.lock(placement)
	defer s.mu.Unlock()
	if s.isSealed {
		return false
	}
	old, _ := s.tree.Delete(s.placed(probe(key)))
	s.bytes -= old.size()
	s.timers.remove(old.timer)
	return true
}

// Install adds a value that inspect accepts, which may modify its argument. It fails if the key has a value.
func (s *Store) Install(key string, value []byte, inspect func(key string, value []byte) (Schedule, error)) error {
	e := newEntry(key, value)
	schedule, err := inspect(key, value)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.timer = s.timers.create(key, schedule)
	old, exists := s.tree.SetHint(s.placed(e), &s.hint)
	if exists {
		s.tree.Set(old)
		s.timers.remove(e.timer)
		return errSecondEntry
	}
	s.bytes += e.size()
	return nil
}

// Pack calls add for the values of the keys, without the lock. A value is valid only during that call.
func (s *Store) Pack(keys exclusive.Keys, add func(key string, value []byte) error) error {
	var value []byte
	for chunk := range s.chunks(keys) {
		for _, e := range chunk {
			value = append(value[:0], e.value()...)
			if err := add(e.key(), value); err != nil {
				return err
			}
		}
	}
	return nil
}

// Keys yields each key with its timer or nil, without the lock.
func (s *Store) Keys(placement exclusive.Placement) iter.Seq2[string, *Timer] {
	return func(yield func(string, *Timer) bool) {
		for chunk := range s.chunks(exclusive.Keys{Placement: placement, Ranges: exclusive.All}) {
			for _, e := range chunk {
				if !yield(strings.Clone(e.key()), e.timer) {
					return
				}
			}
		}
	}
}

// Drop removes the values of the keys.
func (s *Store) Drop(keys exclusive.Keys) {
	for chunk := range s.chunks(keys) {
		s.lock(keys.Placement)
		// Deleting from the end lets the tree's nodes shift fewer entries.
		for _, e := range slices.Backward(chunk) {
			old, _ := s.tree.DeleteHint(e, &s.hint)
			s.bytes -= old.size()
			s.timers.remove(old.timer)
		}
		s.mu.Unlock()
	}
}

// chunks yields the entries of the keys in order, without the lock. Each chunk overwrites the one before.
func (s *Store) chunks(keys exclusive.Keys) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		var chunk []entry
		for _, r := range keys.Ranges {
			next := entry{position: r.First}
			for hasMore := true; hasMore; {
				chunk, hasMore = s.scan(chunk[:0], keys, &next, r.Last)
				if !yield(chunk) {
					return
				}
			}
		}
	}
}

// scan appends the entries of the keys from next up to a position. If it stops early, it advances next.
func (s *Store) scan(chunk []entry, keys exclusive.Keys, next *entry, last uint64) (_ []entry, hasMore bool) {
	s.lock(keys.Placement)
	defer s.mu.Unlock()
	visited := 0
	s.tree.Ascend(*next, func(e entry) bool {
		if e.position > last {
			return false
		}
		visited++
		if visited > chunkSize {
			*next = e
			hasMore = true
			return false
		}
		chunk = append(chunk, e)
		return true
	})
	return chunk, hasMore
}
