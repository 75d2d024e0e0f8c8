// SPDX-License-Identifier: MIT

package main

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestTheBallastLeavesRoomBelowAMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, expected := range map[int64][2]int64{math.MaxInt64: {16 << 20, 8 << 20}, 16 << 20: {2 << 20, 2 << 20}} {
		debug.SetMemoryLimit(limit)
		if sizes := [2]int64{ballastSize(false), ballastSize(true)}; sizes != expected {
			t.Errorf("with a limit of %d, a router and a sidecar have %v", limit, sizes)
		}
	}
}
