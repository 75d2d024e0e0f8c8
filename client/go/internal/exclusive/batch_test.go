// SPDX-License-Identifier: MIT

package exclusive

import (
	"fmt"
	"math"
	"testing"
)

// A sizedHost has entries that are spread evenly over all positions, and has no requests.
type sizedHost struct {
	Host
	size    Size
	isKnown bool
	sent    []*Message
}

func (h *sizedHost) StoredSize() (Size, bool) { return h.size, h.isKnown }
func (h *sizedHost) Send(m *Message)          { h.sent = append(h.sent, m) }
func (h *sizedHost) Admit(Keys)               {}
func (h *sizedHost) Track(Set)                {}
func (h *sizedHost) Abort(*Message)           {}
func (h *sizedHost) Log(Event, Member, Set)   {}
func (h *sizedHost) Busy(Set) Set             { return nil }
func (h *sizedHost) TakeUsed() Set            { return nil }
func (h *sizedHost) Clock() uint64            { return 0 }

// newSender returns a member that holds all keys, which belong to others in equal parts.
func newSender(h *sizedHost, receivers int) *Machine {
	m := New(h, Options{Timeout: limit, BatchBudget: BatchBudget})
	ring := &Ring{}
	for i := range receivers {
		ring.Members = append(ring.Members, Member{ID: fmt.Sprintf("m%03d", i), State: Running, Version: Version2})
		ring.Lasts = append(ring.Lasts, math.MaxUint64-math.MaxUint64/uint64(receivers)*uint64(receivers-1-i))
		ring.Owners = append(ring.Owners, int32(i))
	}
	m.store(labelAll(All, Label{Generation: 1, UnusedSince: InUse, IsAuthoritative: true}))
	m.Observe(0, View{Members: ring.Members, Ring: ring})
	return m
}

// exchange lets all receivers accept, and take the transfers that the member then starts.
func (h *sizedHost) exchange(m *Machine) []*Message {
	for _, p := range m.peers {
		p.out.isAuthenticated = true
		p.out.hasAccepted = true
	}
	h.sent = nil
	m.cleanups = nil
	m.handOver()
	for _, message := range h.sent {
		share := message.Ranges.Share()
		m.Packed(message, PackResult{Size: Size{int64(share * float64(h.size.Entries)), int64(share * float64(h.size.Bytes))}})
		m.finishTransfer(m.peersByName[message.Receiver], message.Ranges)
	}
	return h.sent
}

func TestBatchesDoNotGrowWithTheState(t *testing.T) {
	const target = BatchBudget / minBatchDivisor
	for _, size := range []Size{{}, {100, 1e4}, {1e6, 1e6}, {16e6, 16e8}, {1e4, 1e9}} {
		for isKnown, extra := range map[bool]float64{true: 1, false: 5} {
			h := &sizedHost{size: size, isKnown: isKnown}
			cost := float64(size.Bytes + entryCost*size.Entries)
			count := 0.0
			largest := 0.0
			for m := newSender(h, 1); len(m.stored) > 0; count++ {
				largest = max(largest, cost*h.exchange(m)[0].Ranges.Share())
			}
			if largest > 1.1*target || count > 1.1*cost/target+extra {
				t.Errorf("%+v, known: %t: %v batches, of up to %.0f bytes", size, isKnown, count, largest)
			}
		}
	}
}

func TestEveryReceiverGetsItsAwaitedKeyWithinOneRound(t *testing.T) {
	h := &sizedHost{size: Size{1e6, 1e8}, isKnown: true}
	m := newSender(h, 3*maxReceivers)
	for i, last := range m.view.Ring.Lasts {
		m.peers[i].out.awaitedKeys = Set{{last, last}}
	}
	for range 3 {
		h.exchange(m)
	}
	for _, p := range m.peers {
		if m.stored.overlaps(p.out.awaitedKeys) || len(p.out.pendingKeys) == 0 {
			t.Errorf("%s still waits for its key, or has got all its keys at once", p.ID)
		}
	}
}
