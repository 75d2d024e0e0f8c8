// SPDX-License-Identifier: MIT

// Package exclusive has the rules and the messages of docs/reference/exclusive-handover.md. They move the
// entries of keys between the members of a group, so that at most one member serves a key and no write is lost.
//
// A [Machine] is one member. It has no sockets, clocks or goroutines: its caller reports events, one at a
// time, and calls [Machine.Step] after them. The machine acts through a [Host]. A time is the duration since
// any fixed moment. C and Java must make the same decisions: see docs/internals/handover.md.
//
// # Keys
//
// The rules know a key only by its position on the ring, and compute with sets of positions. At one member, a key is
//
//   - owned if the member's view of the ring assigns it to this member. The ring changes first, and the entries follow;
//   - stored if the member is responsible for its entries, of which there may be none. It then has a [Label];
//   - authoritative if it is stored, and no other member is known to have it;
//   - in doubt if it is stored, but another member may have taken it from a transfer whose outcome was never learned;
//   - stopped if it is authoritative, but admits no new request because it is about to be sent or replaced;
//   - served if it is authoritative, and neither stopped, nor in a transfer, nor in a [Cleanup]. For a moment after
//     a long pause of the process, no key is served.
//
// A key changes its state at one member like this:
//
//	         received or reset           its owner accepts it
//	absent -------------------> served ----------------------> stopped
//	  ^                          ^  ^                             | its requests have finished
//	  |                          |  |    outcome: not taken       v
//	  |                          |  +----------------------- in a transfer
//	  |                          |                              |     |
//	  |       owned here again,  |         the receiver is gone |     | outcome: taken
//	  |    and nobody claims it  +-------- in doubt <-----------+     |
//	  +---------------------------------------------------------------+
//
// A key in doubt travels to its owner like any other key, and is still in doubt there.
//
// # Messages
//
// Each message is one call of the transport, which returns a [Reply] of one word. A reply is not authenticated
// and may be lost, so it never decides which member has a key. Only an answer does, which is a message in the
// opposite direction. One batch of keys moves like this:
//
//	sender                                                 receiver
//	  | -- offer: these keys are yours ---------------------> | expects the keys
//	  | <- answer: accepted --------------------------------- |
//	  | -- transfer 7: labels, entries, end mark -----------> | serves the keys after the end mark
//	  | -- offer: transfer 7 has ended; what was taken? ----> | will not begin transfer 7 any more
//	  | <- answer: the outcome of transfer 7 ---------------- |
//	drops the taken keys
//
// The sender repeats an offer until it gets an answer. It never repeats a transfer: keys that were not taken
// go into a new one. The sender's side is in offer.go and transfer.go, and the receiver's in answer.go and
// receive.go. If an owner's keys never arrive, recovery.go resets them.
//
// # Members
//
//	            +--> bootstrapping --+
//	starting ---+                    +--> joined --> leaving --> left
//	            +--> onTrial --------+
//
// The first member bootstraps its group, and each later one passes a trial (join.go). A member can begin to
// leave in any phase (leave.go).
package exclusive
