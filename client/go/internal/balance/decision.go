// SPDX-License-Identifier: MIT

// Package balance has the rules of docs/reference/rebalancing.md, without clocks or connections. A load is a
// cost per minute.
package balance

import (
	"cmp"
	"slices"
)

// These are fractions of the mean load. A member whose load is within the band needs no rebalancing.
const (
	bandAbove   = 0.10
	bandBelow   = 0.05
	significant = 0.05
)

// maxEnabled limits the points that one decision enables, because remembered loads may be outdated.
const maxEnabled = 64

// A Report is the load of a member that takes part. The zero value stands for any other member.
type Report struct{ Load, Weight float64 }

func (r Report) perWeight() float64 { return r.Load / r.Weight }

// meanOf returns the trimmed mean of the load for each unit of weight, or 0.
func meanOf(reports []Report) float64 {
	reports = slices.DeleteFunc(slices.Clone(reports), func(r Report) bool { return r == Report{} })
	slices.SortFunc(reports, func(a, b Report) int {
		return cmp.Or(cmp.Compare(a.perWeight(), b.perWeight()), cmp.Compare(a.Weight, b.Weight))
	})
	if n := len(reports); n >= 3 {
		tenth := (n + 9) / 10
		reports = reports[tenth : n-tenth]
	}
	var sum Report
	for _, r := range reports {
		sum = Report{sum.Load + r.Load, sum.Weight + r.Weight}
	}
	return sum.Load / max(sum.Weight, 1)
}

// A candidate is a point that a decision may change.
type candidate struct {
	number     int
	isDisabled bool
	// load is measured for an enabled point, and remembered for a disabled one.
	load float64
	// peer is the index of the member that would get the point's keys, or that has them.
	peer int
	// isInherited is set if this instance has never changed the point. If it is disabled, its load is an estimate.
	isInherited bool
}

// A decision has the loads from which a member chooses points. Its products are converted explicitly, which
// keeps the compiler from fusing them with sums, and so from rounding differently on some CPUs.
type decision struct {
	Report
	mean, noise         float64
	peers               []Report
	hasRecalledRecently bool
}

// fair returns the member's fair load, multiplied by a factor.
func (d decision) fair(factor float64) float64 { return float64(float64(d.mean*d.Weight) * factor) }
func (d decision) isAbove() bool               { return d.Load > d.fair(1+bandAbove)+d.noise }
func (d decision) isBelow() bool               { return d.Load < d.fair(1-bandBelow)-d.noise }

// choose returns the numbers of the points to disable, or else of those to enable. It reorders the candidates.
func (d decision) choose(candidates []candidate, start int) (numbers []int, isRecall bool) {
	received := make([]float64, len(d.peers))
	for _, c := range candidates {
		if c.isDisabled && !c.isInherited {
			received[c.peer] += c.load
		}
	}
	recalled := d.recall(candidates, received)
	switch {
	case len(recalled) > 0:
		return recalled, true
	case d.isAbove():
		isExcluded := func(c candidate) bool {
			return c.isDisabled || c.load == 0 || d.isSuspect(d.peers[c.peer], received[c.peer])
		}
		return d.shed(slices.DeleteFunc(candidates, isExcluded)), false
	case d.isBelow():
		return d.reclaim(slices.DeleteFunc(candidates, func(c candidate) bool { return !c.isDisabled }), start), false
	}
	return nil, false
}

// isLow reports whether a peer has less than half of its fair load.
func (d decision) isLow(peer Report) bool { return peer.Load < d.mean*peer.Weight/2 }

// isSuspect reports whether a peer may be failing. A peer with a low report gets load once, and more only if
// its report then rises.
func (d decision) isSuspect(peer Report, received float64) bool {
	if !d.isLow(peer) {
		return false
	}
	return d.hasRecalledRecently || peer.Load < 4*received
}

// recall returns the points at failing peers. Errors cost little, so those report less than they have received.
func (d decision) recall(candidates []candidate, received []float64) (numbers []int) {
	for _, c := range candidates {
		if peer := d.peers[c.peer]; c.isDisabled && d.isLow(peer) && peer.Load < 0.75*received[c.peer] {
			numbers = append(numbers, c.number)
		}
	}
	return numbers
}

// shed returns the points that an overloaded member disables, beginning with the heaviest.
func (d decision) shed(candidates []candidate) (numbers []int) {
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.load, a.load), a.number-b.number) })
	given := make([]float64, len(d.peers))
	for _, c := range candidates {
		if d.Load <= d.fair(1+significant) {
			break
		}
		peer := d.peers[c.peer]
		after := (peer.Load + given[c.peer] + c.load) / peer.Weight
		helps := after <= (d.Load-d.noise)/d.Weight-float64(significant*d.mean)
		leavesRoom := given[c.peer] == 0 || after <= (peer.perWeight()+float64(d.mean*(1+bandAbove)))/2
		if helps && leavesRoom && d.Load-c.load >= d.fair(1-bandBelow) {
			given[c.peer] += c.load
			d.Load -= c.load
			numbers = append(numbers, c.number)
		}
	}
	return numbers
}

// reclaim returns the points that an underloaded member enables, to get halfway to its fair load. It tries
// them in cyclic order from the number start.
func (d decision) reclaim(candidates []candidate, start int) (numbers []int) {
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(uint(a.number-start), uint(b.number-start)) })
	goal := (d.Load + d.fair(1)) / 2
	for _, c := range candidates {
		if d.Load >= goal || len(numbers) == maxEnabled {
			break
		}
		after := d.Load + max(c.load, d.mean)
		staysBelowPeer := after/d.Weight <= d.peers[c.peer].perWeight()
		if after <= d.fair(1) && staysBelowPeer {
			d.Load = after
			numbers = append(numbers, c.number)
		}
	}
	return numbers
}
