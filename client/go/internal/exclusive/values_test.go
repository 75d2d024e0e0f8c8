// SPDX-License-Identifier: MIT

package exclusive

// This file has the scenarios with values that are large or unreadable.

import "time"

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

// leaveWithLargeValue stops the holder of all keys, of which one is large, and returns that key.
func leaveWithLargeValue(w *world, transferTime time.Duration) (key int) {
	key = gatherAroundValue(w)
	w.largeKeys = pointOf(key)
	w.largeTransferTime = transferTime
	w.members[0].leave()
	return key
}

// leaveWithSlowValue interrupts a large transfer after the time at which a member without progress gives up.
func leaveWithSlowValue(w *world) {
	leaver := w.members[0]
	key := leaveWithLargeValue(w, (giveUpTimeouts+2)*limit)
	w.runFor((giveUpTimeouts + 1) * limit)
	w.owner(w.tables[0], key).pauseEnd = w.endOfFault(limit / 3)
	w.runUntil(func() bool { return leaver.isDead })
}

// leaveWithFailingValue checks that leaving ends if every receiver reads a large value, and then rejects it.
func leaveWithFailingValue(w *world) {
	leaver := w.members[0]
	w.badKey = leaveWithLargeValue(w, limit/2)
	end := w.now + 20*limit
	w.runUntil(func() bool { return leaver.isDead || w.now > end })
	w.check(leaver.isDead, "a member keeps leaving although its large value never moves")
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
// The key counts as unused, like one whose value comes from a reset function.
func abandonUnreadableKey(w *world) {
	key := gatherAroundValue(w)
	w.members[0].crash(2 * hop)
	w.settle()
	sender := w.holding(key)[0]
	receiver := w.start(w.ids[2])
	w.pinAll(sender)
	w.settle()
	restored := &write{member: sender}
	sender.entries[key] = restored
	w.unreadableKey = key
	w.transferTime = limit / 5
	w.mark(pinOf(key), receiver.ID)
	isArriving := func() bool { return receiver.machine.arrivingKeys().Contains(positionOf(key)) }
	w.until(nil, isArriving, limit, func() { receiver.crash(limit / 10) })
	w.runFor(limit)
	w.check(sender.entries[key] == restored, "a key that was left out is dropped with its transfer")
}
