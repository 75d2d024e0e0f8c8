// SPDX-License-Identifier: MIT

package telemetry

import (
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	warningInterval = 10 * time.Second
	quietPeriod     = time.Minute
)

var (
	// limiters has a *rate.Sometimes for each message of WarnRarely.
	limiters sync.Map
	// lastCalls has a time.Time for each message of WarnAtOnset.
	lastCalls sync.Map
)

// WarnRarely logs a constant message at most once in ten seconds.
func WarnRarely(message string, args ...any) {
	limiter, _ := limiters.LoadOrStore(message, &rate.Sometimes{Interval: warningInterval})
	limiter.(*rate.Sometimes).Do(func() { slog.Warn(message, args...) })
}

// WarnAtOnset logs a constant message when a condition begins. The condition ends after a minute without a call.
func WarnAtOnset(message string, args ...any) {
	lastCall, wasCalled := lastCalls.Swap(message, time.Now())
	if !wasCalled || time.Since(lastCall.(time.Time)) > quietPeriod {
		slog.Warn(message, args...)
	}
}
