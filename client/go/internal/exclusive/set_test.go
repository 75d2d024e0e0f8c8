// SPDX-License-Identifier: MIT

package exclusive

import (
	"math"
	"slices"
	"testing"
)

// setOfBits has one eighth of all positions for each bit.
func setOfBits(bits int) (s Set) {
	for n := range uint64(8) {
		if bits>>n&1 != 0 {
			s = s.Add(Range{n << 61, n<<61 + math.MaxUint64/8})
		}
	}
	return s
}

func TestSetsAgreeWithBits(t *testing.T) {
	var difference memo[Set]
	for i := range 1 << 16 {
		x, y := i>>8, i&255
		a, b := setOfBits(x), setOfBits(y)
		switch {
		case !slices.Equal(a.union(b), setOfBits(x|y)), !slices.Equal(a.intersect(b), setOfBits(x&y)):
			t.Fatalf("%08b and %08b have a wrong union or intersection", x, y)
		case !slices.Equal(difference.get(func() Set { return a.minus(b) }, a, b), setOfBits(x&^y)):
			t.Fatalf("%08b and %08b have a wrong difference", x, y)
		case a.overlaps(b) != (x&y != 0), a.covers(b) != (y&^x == 0):
			t.Fatalf("%08b and %08b are compared wrongly", x, y)
		}
	}
}
