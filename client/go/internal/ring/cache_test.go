// SPDX-License-Identifier: MIT

package ring

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func uniformRing(t *testing.T, count int) *Ring {
	var pairs []string
	for i := range count {
		pairs = append(pairs, fmt.Sprint(i, "=1000"))
	}
	r := parse("v2", pairs, nil)
	t.Cleanup(r.DropCache)
	return r
}

func tableBytes(r *Ring) int64 {
	if s := r.cache.tables.Load(); s != nil {
		return s.bytes.Load()
	}
	return 0
}

// lookUp makes lookups at a steady rate. It needs the clock of synctest.
func lookUp(r *Ring, perSecond, seconds int) {
	for range 10 * seconds {
		for range perSecond / 10 {
			r.Owner(rand.Uint64())
		}
		time.Sleep(time.Second / 10)
	}
}

func TestOnlyBusyRingsKeepTables(t *testing.T) {
	for _, c := range []struct{ members, busyRate int }{{10, 50_000}, {1000, 6000}} {
		synctest.Test(t, func(t *testing.T) {
			r := uniformRing(t, c.members)
			for _, step := range []struct {
				rate, seconds int
				hasTables     bool
			}{
				{c.busyRate / 4, 10, false},
				{c.busyRate, 3, true},
				{c.busyRate / 4, 21, true},
				{c.busyRate / 50, 21, false},
				{c.busyRate, 3, true},
				{0, 21, false},
			} {
				lookUp(r, step.rate, step.seconds)
				if bytes := totalBytes.Load(); (bytes > 0) != step.hasTables || bytes != tableBytes(r) {
					t.Fatalf("%+v, %+v: the ring has %d bytes of %d", c, step, tableBytes(r), bytes)
				}
			}
		})
	}
}

func TestTablesStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room, tableSize = 10_000, 500
		for range 2 {
			large := uniformRing(t, 10)
			large.cache.admit()
			large.cache.tables.Load().charge(maxRingBytes - room)
			lookUp(large, 50_000, 1)
			if excess := tableBytes(large) - maxRingBytes; excess < -tableSize || excess > tableSize {
				t.Fatalf("a ring exceeds its share by %d bytes", excess)
			}
		}
		r := uniformRing(t, 10)
		lookUp(r, 50_000, 3)
		if tableBytes(r) != 0 {
			t.Fatal("a ring has tables beyond the budget")
		}
		lookUp(r, 10_000, 21)
		if tableBytes(r) == 0 || tableBytes(r) != totalBytes.Load() {
			t.Fatal("the idle rings have not made room for the busy one")
		}
	})
}

// sortedWalk is the definition of Walk for a ring without pins, whose points are all given in order.
func sortedWalk(r *Ring, points []uint64, hash uint64) []int {
	var members []int
	i, _ := slices.BinarySearch(points, hash&^memberMask)
	for ; len(members) < len(r.members); i++ {
		if member := int(points[i%len(points)] & memberMask); !slices.Contains(members, member) {
			members = append(members, member)
		}
	}
	return members
}

func TestWalksAgreeWithAndWithoutTables(t *testing.T) {
	for _, placement := range []string{"v2", "crc32"} {
		for _, count := range []int{1, 3, 60} {
			var members []Member
			for i := range count {
				weight, disabled := []int{20, 300, 1000, 2300}[i%4], []string{"", "", "eff7"}[i%3]
				members = append(members, Member{ID: fmt.Sprint(100 + i), Weight: weight, Disabled: disabled})
			}
			scanned, _ := New(placement, members, nil)
			scanned.cache.busyLookups = math.MaxUint32
			cached, _ := New(placement, members, nil)
			fill(t, cached)
			var points []uint64
			for sector := range uint64(sectors) {
				sorted := scanned.sector(sector, new(sorter))
				points = append(points, sorted[:len(sorted)-1]...)
			}
			hashes := []uint64{0, math.MaxUint64, 1<<sectorShift - 1}
			for range 50 {
				point := points[rand.N(len(points))]
				hashes = append(hashes, point, point+1<<offsetShift, rand.Uint64())
			}
			for _, hash := range hashes {
				want := sortedWalk(scanned, points, hash)
				for _, r := range []*Ring{scanned, cached} {
					if got := slices.Collect(r.Walk(hash)); !slices.Equal(got, want) || r.Owner(hash) != want[0] {
						t.Fatalf("%s at %x, with %d bytes of tables: got %v, want %v", placement, hash, tableBytes(r), got, want)
					}
				}
			}
		}
	}
}

func TestEvictionDuringLookups(t *testing.T) {
	r := uniformRing(t, 50)
	hashes, want := make([]uint64, 100), make([][]int, 100)
	for i := range hashes {
		hashes[i] = rand.Uint64N(4 << sectorShift) // few sectors, so that they soon have tables again
		want[i] = r.Owners(hashes[i], 3)
	}
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for range 300 {
				r.cache.admit()
				for i, hash := range hashes {
					if got := r.Owners(hash, 3); !slices.Equal(got, want[i]) || r.Owner(hash) != want[i][0] {
						t.Errorf("at %x: got %v, want %v", hash, got, want[i])
						return
					}
				}
				r.DropCache()
			}
		})
	}
	readers.Wait()
	if bytes := totalBytes.Load(); bytes != 0 {
		t.Errorf("%d bytes were not returned to the budget", bytes)
	}
}
