// SPDX-License-Identifier: MIT

package balance

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

const (
	samplesPerRound     = 128
	windowRounds        = 30
	minSamplesPerWindow = 100
	// percentStep is the least share, and the least change of a share, that is published.
	percentStep = 10
)

type keyCounter struct {
	position, cost uint64
	size           int
	// key[:size] has the first bytes of the key.
	key [255]byte
}

// A LargestKey finds the key with the most load. It counts a sample of the requests with Space-Saving (Metwally,
// Agrawal and El Abbadi, 2005). The zero value is ready for use.
type LargestKey struct {
	// Key is the largest key of the last window. Only the caller of Round may use Key and Percent.
	Key string
	// Percent is the key's share of the member's load, or 0 if no key is large.
	Percent int

	// skipped is the number of units of cost that are skipped for each unit that is sampled.
	skipped         atomic.Uint64
	mu              sync.Mutex
	counters        [32]keyCounter
	samples, rounds int
}

// Add counts a request. It may be called at any time, and neither waits nor allocates.
func (l *LargestKey) Add(key string, position, cost uint64) {
	stride := l.skipped.Load() + 1
	if rand.Uint64N(stride) >= cost {
		return
	}
	isLocked := l.mu.TryLock()
	if !isLocked {
		return
	}
	defer l.mu.Unlock()
	c := l.counterFor(position)
	c.position = position
	c.size = copy(c.key[:], key)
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
	l.rounds++
	if l.rounds%windowRounds != 0 {
		return false
	}
	oldKey := l.Key
	oldPercent := l.Percent
	var percent int
	l.Key, percent = l.takeWindow()
	if max(percent-oldPercent, oldPercent-percent) >= percentStep || percent < percentStep/2 {
		l.Percent = percent
	}
	if l.Percent < percentStep {
		l.Percent = 0
	}
	hasChanged := l.Key != oldKey || l.Percent != oldPercent
	return l.Percent > 0 && hasChanged
}

// takeWindow returns the largest key with its share, and resets the counters. With too few samples the share
// is 0.
func (l *LargestKey) takeWindow() (key string, percent int) {
	var top keyCounter
	var total float64
	for _, c := range l.counters {
		total += float64(c.cost)
		if c.cost > top.cost {
			top = c
		}
	}
	if l.samples >= minSamplesPerWindow {
		percent = int(100 * float64(top.cost) / total)
	}
	l.samples = 0
	clear(l.counters[:])
	return string(top.key[:top.size]), percent
}
