// SPDX-License-Identifier: MIT

package main

import (
	"sync"
	"time"

	"regfast"
)

const (
	observeInterval = 100 * time.Millisecond
	maxPause        = 2 * time.Second // a longer gap between observations may hide a move
	recoveryDelay   = 5 * time.Second // for the other members to learn that this one is back
)

// freshness tracks how long the member list has been current. Call observe every observeInterval.
type freshness struct {
	state func() regfast.ClusterState

	mu           sync.Mutex
	lastObserved time.Time
	lastCurrent  time.Time // zero until the list is current for the first time
	currentSince time.Time // in the future while the list does not count as current
}

// observe returns how long the list has been current without a break, or else how long ago it last was.
func (f *freshness) observe() (currentFor, staleFor time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now, isCurrent := time.Now(), f.state() == regfast.Current
	switch {
	case isCurrent && f.lastCurrent.IsZero():
		f.currentSince = now
	case !isCurrent || now.Sub(f.lastObserved) > maxPause:
		f.currentSince = now.Add(recoveryDelay)
	}
	f.lastObserved = now
	if now.Before(f.currentSince) {
		return 0, now.Sub(f.lastCurrent)
	}
	f.lastCurrent = now
	return now.Sub(f.currentSince), 0
}
