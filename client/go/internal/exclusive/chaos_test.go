// SPDX-License-Identifier: MIT

package exclusive

// This file falsifies the inputs of the rules in chaotic scenarios. No oracle can judge such a history. It shows
// that the libraries also agree on the inputs that sound peers and registries rarely or never produce.

import (
	"slices"
	"time"
)

// In a chaotic scenario all events runEvent at multiples of chaosTick, so that times often equal their deadlines.
const chaosTick = 25 * time.Millisecond

// strikes reports true with a probability in percent, and only in a chaotic scenario.
func (w *world) strikes(percent int) bool { return w.isChaotic && w.IntN(100) < percent }

func pick[T any](w *world, choices ...T) T { return choices[w.IntN(len(choices))] }

func (w *world) randomKeys() Set { return setOfBits(w.IntN(1 << keyCount)) }

// near returns the next or the previous number, but never 0.
func (w *world) near(number uint64) uint64 {
	if number > 1 && w.IntN(2) == 0 {
		return number - 1
	}
	return number + 1
}

func (w *world) varyOptions(o *Options) {
	o.IsStateless = w.strikes(15)
	if w.strikes(30) {
		o.Timeout = pick(w, limit/4, 2*limit)
	}
	if w.strikes(70) {
		o.TTL = pick(w, time.Second, limit/2)
	}
	if w.strikes(20) {
		o.BatchBudget = pick(w, 1, BatchBudget)
	}
}

// falsifyEnvelope changes one field.
func (w *world) falsifyEnvelope(t *Envelope) {
	flag := pick(w, t.flags()...)
	number := pick(w, &t.Number, &t.Nonce, &t.EchoedNonce, &t.TransferNumber, &t.ArrivingNumber, &t.Receiver.Instance, &t.Sender.Instance)
	keys := pick(w, &t.Ranges, &t.AskedKeys, &t.ClaimedKeys, &t.AwaitedKeys)
	switch w.IntN(13) {
	case 0, 1:
		*flag = !*flag
	case 2, 3, 4:
		*number = w.near(*number)
	case 5, 6:
		*keys = w.randomKeys()
	case 7:
		t.Group = "other"
	case 8:
		t.Sender = pick(w, w.members...).Name
	case 9:
		t.SenderAddr = pick(w, w.members...).addr
	case 10:
		t.Placement = pick(w, V2, CRC32)
	case 11:
		t.CoverageMillis = uint64(chaosTick.Milliseconds()) * w.Uint64N(8)
	case 12:
		t.Labels = labelAll(w.randomKeys(), Label{Generation: pick(w, 0, t.Timestamp), UnusedSince: pick(w, t.Timestamp, InUse), IsAuthoritative: w.IntN(2) == 0})
	}
}

// falsifyView changes what the member sees until its watch next changes.
func (m *member) falsifyView(view *View) {
	if len(view.Members) == 0 {
		return
	}
	index := m.IntN(len(view.Members))
	listed := &view.Members[index]
	switch m.IntN(8) {
	case 0:
		listed.State = pick(m.world, Running, Left, Failed)
	case 1:
		listed.Addr = pick(m.world, m.members...).addr
	case 2:
		listed.IsJoining = !listed.IsJoining
	case 3:
		listed.IsHealthy = !listed.IsHealthy
	case 4:
		listed.Version = pick(m.world, NoHandover, UnknownVersion)
	case 5:
		view.Members = slices.Delete(view.Members, index, index+1)
		view.OwnAddr = ""
		view.Ring = nil
	case 6:
		view.IsCurrent = !view.IsCurrent
	case 7:
		view.Ring = nil
	}
}

// listSilentMember lists a process that never sends or answers a message, and ends its lease later.
func (w *world) listSilentMember(id string, version Version, duration time.Duration) *member {
	silent := &member{watcher: &watcher{world: w, isDead: true}, Name: Name{id, w.next()}, addr: "silent:1", version: version}
	r := record{stamp: w.next(), member: silent, state: Running, isHealthy: true, shape: in}
	if w.strikes(30) {
		r.isJoining = true
		r.shape = out
	}
	w.store(id, r, nil, nil)
	w.after(w.endOfFault(duration)-w.now, nil, func() {
		r.stamp = w.next()
		r.state = pick(w, Left, Failed)
		w.store(id, r, nil, nil)
	})
	return silent
}
