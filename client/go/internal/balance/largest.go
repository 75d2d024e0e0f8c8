// SPDX-License-Identifier: MIT

package balance

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

const (
	samplesPerRound = 128
	windowRounds    = 30
	minSamples      = 100 // in a window
	percentStep     = 10  // the least share, and the least change, that is published
)

type keyCounter struct {
	position, cost uint64
	size           int
	key            [255]byte // its first bytes
}

// A LargestKey finds the key with the most load. It counts a sample of the requests with Space-Saving (Metwally,
// Agrawal and El Abbadi, 2005). The zero value is ready for use.
type LargestKey struct {
	Key     string // of the last window; these two fields belong to the caller of Round
	Percent int    // of the member's load; 0 if no key is large

	skipped         atomic.Uint64 // of the cost, for each unit that is sampled
	mu              sync.Mutex
	counters        [32]keyCounter
	samples, rounds int
}

// Add counts a request. It may be called at any time, and neither waits nor allocates.
func (l *LargestKey) Add(key string, position, cost uint64) {
	stride := l.skipped.Load() + 1
	if rand.Uint64N(stride) >= cost || !l.mu.TryLock() {
		return
	}
	defer l.mu.Unlock()
	c := l.counterFor(position)
	c.position, c.size = position, copy(c.key[:], key)
	c.cost += max(cost, stride)
	l.samples++
}

// counterFor returns the key's counter, or else the smallest.
func (l *LargestKey) counterFor(position uint64) *keyCounter {
	smallest := &l.counters[0]
	for i := range l.counters {
		c := &l.counters[i]
		if c.position == position {
			return c
		}
		if c.cost < smallest.cost {
			smallest = c
		}
	}
	return smallest
}

// Round ends a round whose requests have had about that cost. It reports whether there is a new result to log.
func (l *LargestKey) Round(cost float64) bool {
	l.skipped.Store(uint64(cost / samplesPerRound))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rounds++; l.rounds%windowRounds != 0 {
		return false
	}
	oldKey, oldPercent := l.Key, l.Percent
	var percent int
	l.Key, percent = l.takeWindow()
	if max(percent-oldPercent, oldPercent-percent) >= percentStep || percent < percentStep/2 {
		l.Percent = percent
	}
	if l.Percent < percentStep {
		l.Percent = 0
	}
	return l.Percent > 0 && (l.Key != oldKey || l.Percent != oldPercent)
}

func (l *LargestKey) takeWindow() (key string, percent int) {
	var top keyCounter
	var total float64
	for _, c := range l.counters {
		total += float64(c.cost)
		if c.cost > top.cost {
			top = c
		}
	}
	if l.samples >= minSamples {
		percent = int(100 * float64(top.cost) / total)
	}
	l.samples = 0
	clear(l.counters[:])
	return string(top.key[:top.size]), percent
}
