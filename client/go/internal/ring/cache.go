// SPDX-License-Identifier: MIT

package ring

import (
	"sync/atomic"
	"time"
)

// "Lookup tables in Go and Java" in docs/internals/client.md explains these numbers.
const (
	busyPeriod     = time.Second
	idlePeriod     = 10 * time.Second
	busyPoints     = 4 << 20
	maxBusyLookups = 32768
)

var processStart = time.Now()

// A tableCache gives a ring tables while the ring is busy. The cache does not refer to its ring, so
// its timer does not keep a replaced ring in memory.
type tableCache struct {
	// A ring gets tables after busyLookups in one busyPeriod, and loses them after fewer in one idlePeriod.
	busyLookups uint32

	// tables is nil unless the ring is busy.
	tables atomic.Pointer[sectorTables]
	// scans counts the lookups without tables.
	scans atomic.Uint32
	// batchStart is the time since processStart at which the current batch of busyLookups scans began.
	batchStart atomic.Int64

	// lookups counts the lookups with tables in the current idlePeriod. It stops at busyLookups, so that
	// the readers of a busy ring rarely write to shared memory.
	lookups atomic.Uint32
}

func newTableCache(weight int) *tableCache {
	pointsPerScan := weight/sectors + 1
	c := &tableCache{busyLookups: uint32(min(busyPoints/pointsPerScan, maxBusyLookups))}
	c.batchStart.Store(int64(time.Since(processStart)))
	return c
}

// countLookup records a lookup in a ring that has tables.
func (c *tableCache) countLookup() {
	if c.lookups.Load() < c.busyLookups {
		c.lookups.Add(1)
	}
}

// countScan records a lookup in a ring that has no tables, and admits the ring if it has become busy.
func (c *tableCache) countScan() {
	scans := c.scans.Add(1)
	if scans%c.busyLookups != 0 {
		return
	}
	now := int64(time.Since(processStart))
	start := c.batchStart.Swap(now)
	if time.Duration(now-start) <= busyPeriod {
		c.admit()
	}
}

func (c *tableCache) admit() {
	isFirst := c.tables.CompareAndSwap(nil, new(sectorTables))
	if isFirst {
		c.startIdlePeriod()
	}
}

func (c *tableCache) startIdlePeriod() {
	c.lookups.Store(0)
	time.AfterFunc(idlePeriod, c.dropIfIdle)
}

func (c *tableCache) dropIfIdle() {
	if c.lookups.Load() < c.busyLookups {
		c.drop()
		return
	}
	c.startIdlePeriod()
}

// drop releases the tables. Lookups that are reading them can finish.
func (c *tableCache) drop() {
	tables := c.tables.Swap(nil)
	if tables != nil {
		tables.release()
	}
}
