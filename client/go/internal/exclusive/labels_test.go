// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"testing"
)

func TestTooManyUsedKeysCostOnlyTheOldestReset(t *testing.T) {
	m := simulate(scenario{founders: 1}, 0).members[0]
	recent := Set{{1 << 63, Infinite}}
	m.machine.forget(recent)
	m.machine.reset(recent, Crash)
	for i := range uint64(MaxUsed) {
		m.used = m.used.Add(Range{2 * i, 2 * i})
	}
	m.machine.noteUses()
	if len(m.machine.labels) != 2 || !slices.Equal(m.tracked, recent) {
		t.Errorf("%d labels are left, of which %d are unused", len(m.machine.labels), len(m.tracked))
	}
}
