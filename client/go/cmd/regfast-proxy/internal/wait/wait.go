// SPDX-License-Identifier: MIT

// Package wait has pauses that a context can end.
package wait

import (
	"context"
	"time"
)

// PollInterval is the time between two tests of a condition for which requests may be waiting.
const PollInterval = 50 * time.Millisecond

// Sleep reports whether the duration has passed before ctx ended.
func Sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-ctx.Done():
		return false
	}
}

// Until reports whether a condition has become true before ctx ended.
func Until(ctx context.Context, isMet func() bool) bool {
	for !isMet() {
		if !Sleep(ctx, PollInterval) {
			return false
		}
	}
	return true
}
