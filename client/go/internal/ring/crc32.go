// SPDX-License-Identifier: MIT

package ring

import (
	"hash/crc32"
	"slices"
	"strconv"
	"unsafe"
)

// crcPosition mirrors the circle, because crc32 searches downward and this package upward.
func crcPosition(data []byte) uint64 { return uint64(^crc32.ChecksumIEEE(data)) << 32 }

// crcHash avoids the allocation of []byte(key). The checksum only reads the bytes.
func crcHash(key string) uint64 {
	return crcPosition(unsafe.Slice(unsafe.StringData(key), len(key)))
}

// crcPoints returns the sorted points. It takes those of unchanged members from a previous ring.
func crcPoints(members []Member, previous *Ring) []uint64 {
	if previous == nil || previous.points == nil {
		previous = &Ring{}
	}
	type key struct {
		id     string
		weight int
	}
	oldIndex := make(map[key]int, len(previous.members))
	for i, m := range previous.members {
		oldIndex[key{m.ID, m.Weight}] = i
	}
	newIndex := slices.Repeat([]int{-1}, len(previous.members))
	count := 0
	for _, m := range members {
		if _, ok := oldIndex[key{m.ID, m.Weight}]; !ok {
			count += m.Weight
		}
	}
	added := make([]uint64, 0, count)
	var text []byte
	for i, m := range members {
		if old, ok := oldIndex[key{m.ID, m.Weight}]; ok {
			newIndex[old] = i
			continue
		}
		for n := range int64(m.Weight) {
			text = append(strconv.AppendInt(text[:0], n, 10), m.ID...)
			added = append(added, crcPosition(text)|uint64(i))
		}
	}
	slices.Sort(added)
	if previous.points == nil {
		return added
	}

	return mergePoints(previous.points, newIndex, added)
}

// mergePoints merges two sorted lists of points. newIndex maps the member of each old point to its index in
// the new ring, or to -1 if its points are dropped.
func mergePoints(old []uint64, newIndex []int, added []uint64) []uint64 {
	points := make([]uint64, 0, len(old)+len(added))
	for _, point := range old {
		member := newIndex[point&memberMask]
		if member < 0 {
			continue
		}
		point = point&^memberMask | uint64(member)
		for len(added) > 0 && added[0] < point {
			points = append(points, added[0])
			added = added[1:]
		}
		points = append(points, point)
	}
	return append(points, added...)
}
