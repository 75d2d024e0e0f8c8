// SPDX-License-Identifier: MIT

package exclusive

// This file has the scenarios with values that are large or unreadable.

func growValues(w *world) { w.largeKeys = w.randomKeys() }

// leaveWithLargeValues stops a member whose large values go to several owners.
func leaveWithLargeValues(w *world) {
	leaver := w.members[0]
	w.pinAll(leaver)
	w.settle()
	w.largeKeys = All
	w.transferTime = pick(w, 0, limit/4)
	leaver.leave()
	w.runUntil(func() bool { return leaver.isDead })
}

// drainAllButOne moves all keys to the second member, and checks that one stays, is served, and is reported.
func drainAllButOne(w *world, key int, cause Cause) {
	sender := w.members[0]
	receiver := w.members[1]
	w.pinAll(receiver)
	w.after(limit/2, nil, func() {
		w.check(len(numbersOf(receiver.admitted.Ranges)) == keyCount-1, "one key holds up the others")
		w.check(sender.entries[key].hasValue() && sender.machine.Problem().Cause == cause, "the stuck key is lost or not reported")
	})
}

// gatherAroundValue gives all keys to the first member, and returns one whose value no client deletes.
func gatherAroundValue(w *world) (key int) {
	w.hasMap = true
	w.pinAll(w.members[0])
	w.settle()
	w.members[0].serve(2, 0, func() {})
	w.settle()
	return 2
}

func drainToOldReceiver(w *world) {
	key := gatherAroundValue(w)
	w.hasOldReceivers = true
	w.largeKeys = pointOf(key)
	drainAllButOne(w, key, Oversized)
}

// drainWithUnreadableKey also has a large value, which must not wait for the unreadable key.
func drainWithUnreadableKey(w *world) {
	w.unreadableKey = gatherAroundValue(w)
	w.largeKeys = pointOf(6)
	drainAllButOne(w, w.unreadableKey, PackFails)
}

// abandonUnreadableKey moves only a key that is left out, to a member that crashes before it has told the outcome.
func abandonUnreadableKey(w *world) {
	key := gatherAroundValue(w)
	receiver := w.members[1]
	w.unreadableKey = key
	w.transferTime = limit / 5
	w.mark(pinOf(key), receiver.ID)
	isArriving := func() bool { return receiver.machine.arrivingKeys().Contains(positionOf(key)) }
	w.until(nil, isArriving, limit, func() { receiver.crash(limit / 10) })
}
