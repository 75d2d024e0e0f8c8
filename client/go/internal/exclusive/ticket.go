// SPDX-License-Identifier: MIT

package exclusive

import (
	"encoding/binary"
	"math"
)

var le = binary.LittleEndian

// A Kind says what a message asks for.
type Kind uint8

// The kinds, with their numbers in a ticket.
const (
	Offer Kind = iota + 1
	Transfer
	Copy // Only members of regfast 0.3 send first copies, which this library refuses.
	Answer
	Sample
)

// HasEntries reports whether the entries of the ticket's keys follow it.
func (k Kind) HasEntries() bool { return k != Offer && k != Answer }

// A Ticket is all that precedes the entries of a message.
type Ticket struct {
	Kind             Kind
	Group            string
	Sender, Receiver Name
	Number           uint64 // an answer repeats that of its offer
	Copy             uint64 // The number of the first copy that a transfer relies on. This library sends 0.
	Keys                    // those of an answer have been taken

	Addr        string // of the sender
	Nonce, Echo uint64 // the sender's nonce for the receiver, and the receiver's for the sender
	Time        uint64
	IsLeaving   bool

	Labels Labels // of a transfer

	Transfer    uint64 // whose outcome an offer asks for, or an answer has; otherwise 0
	HasEnded    bool   // that transfer is no longer being sent
	IsForAnyone bool   // the offer does not depend on the receiver's ring
	WantsSample bool
	IsStandby   bool // the sender is not listed as running, but could take keys
	Asked       Set

	IsAccepted       bool
	Arriving         uint64 // the number of the receiver's message that is being installed, or 0
	Coverage         uint64 // in this many milliseconds, the sender has had none of the asked keys that it does not claim
	Claimed, Awaited Set
}

// flags are in the order of their bits.
func (t *Ticket) flags() []*bool {
	return []*bool{&t.IsLeaving, &t.HasEnded, &t.IsForAnyone, &t.WantsSample, &t.IsAccepted, &t.IsStandby}
}

type encoder []byte

func (e *encoder) u8(n uint8)    { *e = append(*e, n) }
func (e *encoder) u32(n int)     { *e = le.AppendUint32(*e, uint32(n)) }
func (e *encoder) text(s string) { *e = append(append(*e, byte(len(s))), s...) }

func (e *encoder) u64(numbers ...uint64) {
	for _, n := range numbers {
		*e = le.AppendUint64(*e, n)
	}
}

func (e *encoder) flags(flags ...*bool) {
	var bits uint8
	for i, flag := range flags {
		if *flag {
			bits |= 1 << i
		}
	}
	e.u8(bits)
}

func (e *encoder) sets(sets ...Set) {
	for _, s := range sets {
		e.u32(len(s))
		for _, r := range s {
			e.u64(r.First, r.Last)
		}
	}
}

// encode returns the two parts of a ticket.
func (t *Ticket) encode() (header, body encoder) {
	header = encoder{byte(Version2), byte(t.Kind), byte(t.Placement)}
	header.text(t.Group)
	for _, name := range []Name{t.Sender, t.Receiver} {
		header.text(name.ID)
		header.u64(name.Instance)
	}
	header.u64(t.Number)
	header.text(t.Addr)
	header.u64(t.Nonce, t.Echo, t.Time)
	header.flags(t.flags()...)
	switch t.Kind {
	case Offer:
		body.u64(t.Transfer)
		body.sets(t.Ranges, t.Asked)
	case Answer:
		body.u64(t.Transfer, t.Arriving, t.Coverage)
		body.sets(t.Ranges, t.Claimed, t.Awaited)
	case Transfer:
		body.u64(t.Copy)
		body.u32(len(t.Labels))
		for _, s := range t.Labels {
			body.u64(s.First, s.Last, s.Born, s.Cut)
			body.flags(&s.IsHeld)
		}
	default:
		body.sets(t.Ranges)
	}
	return header, body
}

// A decoder returns zeros once its input has proved malformed.
type decoder struct {
	rest        []byte
	isMalformed bool
}

func (d *decoder) require(condition bool) { d.isMalformed = d.isMalformed || !condition }

func (d *decoder) take(size int) (field []byte) {
	if d.require(size <= len(d.rest)); d.isMalformed {
		return make([]byte, size)
	}
	field, d.rest = d.rest[:size], d.rest[size:]
	return field
}

func (d *decoder) u8() uint8    { return d.take(1)[0] }
func (d *decoder) u32() uint32  { return le.Uint32(d.take(4)) }
func (d *decoder) u64() uint64  { return le.Uint64(d.take(8)) }
func (d *decoder) text() string { return string(d.take(int(d.u8()))) }

func (d *decoder) set() (s Set) {
	for count := d.u32(); count > 0 && !d.isMalformed; count-- {
		r, before := Range{d.u64(), d.u64()}, len(s)
		s = s.Add(r)
		d.require(r.First <= r.Last && len(s) > before)
	}
	return s
}

func (d *decoder) labels() (l Labels) {
	for count := d.u32(); count > 0 && !d.isMalformed; count-- {
		s := Span{Range{d.u64(), d.u64()}, Label{d.u64(), d.u64(), d.u8()&1 != 0}}
		d.require(s.First <= s.Last && (len(l) == 0 || l[len(l)-1].Last < s.First))
		l = append(l, s)
	}
	return l
}

func (d *decoder) header() *Ticket {
	d.require(Version(d.u8()) == Version2)
	t := &Ticket{Kind: Kind(d.u8())}
	t.Placement, t.Group = Placement(d.u8()), d.text()
	t.Sender, t.Receiver, t.Number = Name{d.text(), d.u64()}, Name{d.text(), d.u64()}, d.u64()
	d.require(t.Kind >= Offer && t.Kind <= Sample && t.Placement <= CRC32 && t.Number > 0)
	t.Addr, t.Nonce, t.Echo, t.Time = d.text(), d.u64(), d.u64(), d.u64()
	d.require(t.Time <= math.MaxInt64/2) // so that the clock cannot overflow
	bits := d.u8()
	for i, flag := range t.flags() {
		*flag = bits&(1<<i) != 0
	}
	return t
}

func (d *decoder) body(t *Ticket) {
	switch t.Kind {
	case Offer:
		t.Transfer, t.Ranges, t.Asked = d.u64(), d.set(), d.set()
	case Answer:
		t.Transfer, t.Arriving, t.Coverage = d.u64(), d.u64(), d.u64()
		t.Ranges, t.Claimed, t.Awaited = d.set(), d.set(), d.set()
	case Transfer:
		t.Copy, t.Labels = d.u64(), d.labels()
		t.Ranges = t.Labels.keys()
	default:
		t.Ranges = d.set()
	}
}
