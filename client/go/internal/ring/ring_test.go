// SPDX-License-Identifier: MIT

package ring

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

func lines(t *testing.T, path string) []string {
	data, err := os.ReadFile("../../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

// parse makes a ring of ID=WEIGHT pairs.
func parse(placement string, pairs []string, previous *Ring) *Ring {
	var members []Member
	for _, pair := range pairs {
		id, number, _ := strings.Cut(pair, "=")
		weight, _ := strconv.Atoi(number)
		members = append(members, Member{ID: id, Weight: weight})
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	r, _ := New(placement, members, previous)
	return r
}

// fill makes enough lookups for all tables, from two goroutines.
func fill(t *testing.T, r *Ring) {
	r.cache.admit()
	t.Cleanup(r.DropCache)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for i := range uint64(sectors * (scansPerTable + 2)) {
				r.Owner(i << sectorShift)
			}
		})
	}
	readers.Wait()
}

func TestVectors(t *testing.T) {
	rings, count := map[string]*Ring{}, 0
	check := func(r *Ring, key string, want ...string) {
		var got []string
		for _, i := range r.Owners(r.Hash(key), len(want)) {
			got = append(got, r.members[i].ID)
		}
		if !slices.Equal(got, want) || r.members[r.Owner(r.Hash(key))].ID != want[0] {
			t.Errorf("key %q in %v: got %v, want %v", key, r.members, got, want)
		}
		count++
	}
	for _, line := range lines(t, "tests/vectors/placements/v2.tsv") {
		if f := strings.Split(line, "\t"); line[0] != '#' {
			check(parse("v2", strings.Split(f[0], ","), nil), f[1], f[2])
		}
	}
	for _, isCached := range []bool{false, true} {
		for _, line := range lines(t, "docs/reference/placements.md") {
			if f := strings.Fields(line); len(f) > 3 && f[0] == "set" && Supports(f[2]) {
				if rings[f[1]] = parse(f[2], f[3:], nil); isCached {
					fill(t, rings[f[1]])
				}
			} else if len(f) > 4 && f[0] == "owners" && rings[f[1]] != nil {
				text, repeat, _ := strings.Cut(f[2][1:], `"`)
				times, _ := strconv.Atoi(strings.TrimPrefix(repeat, "*"))
				check(rings[f[1]], strings.Repeat(text, max(times, 1)), f[4:]...)
			}
		}
	}
	if count < 300 {
		t.Errorf("found only %d vectors", count)
	}
}

func TestVectorsWithExceptions(t *testing.T) {
	var vectors []struct {
		Name    string
		Members []struct {
			ID       string
			Weight   int
			Disabled string `json:"disabled_points"`
			Pins     []string
		}
		Owners map[string][]string
	}
	text := strings.Join(lines(t, "tests/vectors/placements/v2_exceptions.json"), "")
	if err := json.Unmarshal([]byte(text), &vectors); err != nil || len(vectors) == 0 {
		t.Fatal("found no vectors:", err)
	}
	plain := parse("v2", []string{"a=1000", "z=7"}, nil)
	t.Cleanup(plain.DropCache)
	for _, v := range vectors {
		var members []Member
		for _, m := range v.Members {
			member := Member{ID: m.ID, Weight: m.Weight, Disabled: m.Disabled}
			for _, digits := range m.Pins {
				position, _ := strconv.ParseUint(digits, 16, 64)
				member.Pins = append(member.Pins, position)
			}
			if m.Weight > 0 {
				members = append(members, member)
			}
		}
		r, _ := New("v2", members, nil)
		for range 2 { // without the tables, and with them
			for key, want := range v.Owners {
				var got []string
				for _, i := range r.Owners(r.Hash(key), 3) {
					got = append(got, members[i].ID)
				}
				if !slices.Equal(got, want) || members[r.Owner(r.Hash(key))].ID != want[0] {
					t.Errorf("%s, key %q: got %v, want %v", v.Name, key, got, want)
				}
			}
			fill(t, r)
		}
		var next uint64
		for a := range Arcs(plain, r) {
			if a.First != next || a.Last < a.First || plain.Owner(a.First) != a.From || r.Owner(a.First) != a.To || r.Owner(a.Last) != a.To {
				t.Fatalf("%s: wrong arc %+v", v.Name, a)
			}
			next = a.Last + 1
		}
	}
}

// Tables, arcs and rings made from a previous one agree with a search at both ends of every arc.
func TestAllMethodsAgree(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, placement := range []string{"v2", "crc32"} {
		previous := parse(placement, []string{"a=1"}, nil)
		for range 12 {
			var pairs []string
			for _, id := range random.Perm(12)[:1+random.IntN(12)] {
				pairs = append(pairs, fmt.Sprint(id, "=", []int{1, 3, 1000, 1000, 2300}[random.IntN(5)]))
			}
			r, fresh := parse(placement, pairs, previous), parse(placement, pairs, nil)
			fill(t, r)
			var next uint64
			for a := range Arcs(previous, r) {
				for _, hash := range []uint64{a.First, a.Last &^ memberMask} {
					if a.First != next || previous.search(hash) != a.From || fresh.search(hash) != a.To || r.Owner(hash) != a.To {
						t.Fatalf("%s %v: wrong owner at %x in %+v", placement, pairs, hash, a)
					}
				}
				next = a.Last + 1
			}
			if next != 0 {
				t.Fatalf("%s %v: the arcs end at %x", placement, pairs, next)
			}
			previous = r
		}
	}
}
