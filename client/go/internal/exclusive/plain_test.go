// SPDX-License-Identifier: MIT

package exclusive

// This file has the scenarios with a member that lacks the exclusive handover.

import (
	"slices"
	"time"
)

func (w *world) listPlainMember(duration time.Duration) *member {
	return w.listSilentMember(w.ids[len(w.ids)-1], NoHandover, duration)
}

// visitByPlainMember gives all keys to a plain member for a while. With some seeds their holder leaves meanwhile.
func visitByPlainMember(w *world) {
	key := gatherAroundValue(w)
	plain := w.listPlainMember(3 * limit)
	w.pinAll(plain)
	w.runFor(limit / 2)
	// The key may have moved while the pins took effect.
	holder := w.members[max(slices.IndexFunc(w.members, func(m *member) bool { return m.stores(key) }), 0)]
	w.check(holder.machine.Problem() == Problem{PlainOwner, plain.ID}, "a holder does not report the plain member")
	w.check(len(w.holding(key)) == 0 && holder.entries[key].hasValue(), "a key is served or dropped beside its plain owner")
	if w.seed%2 == 0 {
		holder.leave()
	}
	reportedAt := w.histories[key].reportedAt
	w.runFor(4 * limit)
	w.check(w.histories[key].reportedAt > reportedAt, "the writes of a plain member are lost without a conflict")
}

// useKeyBesidePlainMember lets a plain member get a key during its first write since a reset.
func useKeyBesidePlainMember(w *world) {
	key := gatherAroundValue(w)
	heir := w.members[1]
	w.members[0].crash(2 * hop)
	w.settle()
	heir.serve(key, limit/2, func() {})
	w.pinAll(w.listPlainMember(2 * limit))
	w.runFor(limit)
	label := heir.machine.labels.within(pointOf(key))[0]
	w.check(label.isInDoubt() && label.hasGeneration(), "a key in doubt has forgotten its write")
}

// showRingOfOtherPlacement shows what a registry lists that knows only a newcomer with another vote.
func showRingOfOtherPlacement(w *world) {
	w.pinAll(w.members[0])
	w.mark(pinOf(0), w.members[1].ID)
	w.settle()
	m := w.members[0]
	m.lagEnd = w.endOfFault(limit / 2)
	plain := &member{Name: Name{w.ids[len(w.ids)-1], w.next()}, addr: "plain:1", version: pick(w, NoHandover, Version2)}
	m.table = table{plain.ID: {member: plain, state: Running, isHealthy: true, shape: in}, "placement": {mark: "crc32"}}
	m.observe()
	w.after(limit/2, nil, m.write)
}
