// SPDX-License-Identifier: MIT

package exclusive

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

// The limits of a message, in bytes.
const (
	MaxKeySize    = 65264
	MaxValueSize  = 16 << 20
	maxTicketSize = 8 << 20
)

const (
	version = 1
	endMark = math.MaxUint32
)

var le = binary.LittleEndian

// A Kind says what a message asks for.
type Kind uint8

// The kinds, with their numbers in a ticket.
const (
	Offer Kind = iota + 1
	Transfer
	Copy
)

// A Reply is the receiver's answer to a message.
type Reply string

// The replies. A sender treats anything else like Retry.
const (
	OK      Reply = "ok"
	Retry   Reply = "retry"
	Gone    Reply = "gone"
	Denied  Reply = "denied"
	Invalid Reply = "invalid"
)

// The errors of a Reader, besides those of its source.
var (
	ErrProof     = errors.New("the message has no proof of the group's secret")
	ErrMalformed = errors.New("the message is malformed, or has another version")
)

// A Ticket is the head of a message.
type Ticket struct {
	Kind             Kind
	Group            string
	Sender, Receiver Name
	Number           uint64
	Copy             uint64 // the number of the copy that a transfer builds on; Changed is nil if it is 0
	Keys
}

func (t *Ticket) encode() []byte {
	name := func(b []byte, name string) []byte { return append(append(b, byte(len(name))), name...) }
	b := name([]byte{version, byte(t.Kind), byte(t.Placement)}, t.Group)
	b = le.AppendUint64(name(b, t.Sender.ID), t.Sender.Instance)
	b = le.AppendUint64(name(b, t.Receiver.ID), t.Receiver.Instance)
	b = le.AppendUint32(le.AppendUint64(le.AppendUint64(b, t.Number), t.Copy), uint32(len(t.Ranges)))
	for _, r := range t.Ranges {
		b = le.AppendUint64(le.AppendUint64(b, r.First), r.Last)
	}
	if t.Copy != 0 {
		b = append(b, t.Changed[:]...)
	}
	return b
}

func decodeTicket(b []byte) (*Ticket, error) {
	isValid := true
	take := func(size int) (field []byte) {
		if isValid = isValid && size <= len(b); !isValid {
			return make([]byte, size)
		}
		field, b = b[:size], b[size:]
		return field
	}
	u64 := func() uint64 { return le.Uint64(take(8)) }
	name := func() string { return string(take(int(take(1)[0]))) }

	head := take(3)
	t := &Ticket{Kind: Kind(head[1]), Group: name(), Sender: Name{name(), u64()}, Receiver: Name{name(), u64()}}
	t.Placement, t.Number, t.Copy = Placement(head[2]), u64(), u64()
	for count := le.Uint32(take(4)); count > 0 && isValid; count-- {
		r, before := Range{u64(), u64()}, len(t.Ranges)
		t.Ranges = t.Ranges.Add(r)
		isValid = isValid && r.First <= r.Last && len(t.Ranges) > before
	}
	if t.Copy != 0 {
		t.Changed = (*Bitmap)(take(len(Bitmap{})))
	}
	if !isValid || head[0] != version || t.Kind < Offer || t.Kind > Copy || t.Placement > CRC32 ||
		t.Number == 0 || t.Copy != 0 && t.Kind != Transfer {
		return nil, ErrMalformed
	}
	return t, nil
}

func prove(secret string, ticket []byte) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(ticket)
	return mac.Sum(nil)
}

// A Writer encodes one message. After an error it writes nothing more, so the message has no end mark.
type Writer struct {
	out   io.Writer
	count uint32
	err   error
}

// NewWriter writes a ticket and its proof.
func NewWriter(out io.Writer, t *Ticket, secret string) *Writer {
	w, ticket := &Writer{out: out}, t.encode()
	w.write(le.AppendUint32(nil, uint32(len(ticket))), ticket, prove(secret, ticket))
	return w
}

func (w *Writer) write(parts ...[]byte) {
	for _, part := range parts {
		if w.err == nil {
			_, w.err = w.out.Write(part)
		}
	}
}

// Add writes an entry.
func (w *Writer) Add(key string, value []byte) error {
	if w.err == nil && (len(key) > MaxKeySize || len(value) > MaxValueSize) {
		w.err = fmt.Errorf("an entry has a key of %d bytes and a value of %d, allowed are %d and %d; split a large value into several entries",
			len(key), len(value), MaxKeySize, MaxValueSize)
	}
	w.count++
	w.write(append(le.AppendUint32(le.AppendUint32(nil, uint32(len(key))), uint32(len(value))), key...), value)
	return w.err
}

// Close writes the end mark, and returns the first error.
func (w *Writer) Close() error {
	w.write(le.AppendUint32(le.AppendUint32(nil, endMark), w.count))
	return w.err
}

// A Reader decodes one message.
type Reader struct {
	in    io.Reader
	count uint32
}

// NewReader reads a ticket, whose proof must match one of the secrets.
func NewReader(in io.Reader, secrets ...string) (*Reader, *Ticket, error) {
	r := &Reader{in: in}
	head, err := r.read(4)
	if err != nil {
		return nil, nil, err
	}
	size := le.Uint32(head)
	if size > maxTicketSize {
		return nil, nil, ErrMalformed
	}
	var b bytes.Buffer // grows with the input, because the size is not authenticated yet
	if _, err := io.CopyN(&b, in, int64(size)+sha256.Size); err != nil {
		return nil, nil, unexpected(err)
	}
	ticket, proof := b.Bytes()[:size], b.Bytes()[size:]
	if !slices.ContainsFunc(secrets, func(secret string) bool { return hmac.Equal(proof, prove(secret, ticket)) }) {
		return nil, nil, ErrProof
	}
	t, err := decodeTicket(ticket)
	return r, t, err
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (r *Reader) read(size uint32) ([]byte, error) {
	b := make([]byte, size)
	_, err := io.ReadFull(r.in, b)
	return b, unexpected(err)
}

// Next returns an entry, whose value belongs to the caller, or io.EOF at the end mark.
func (r *Reader) Next() (key string, value []byte, err error) {
	head, err := r.read(8)
	if err != nil {
		return "", nil, err
	}
	keySize, valueSize := le.Uint32(head), le.Uint32(head[4:])
	if keySize == endMark && valueSize == r.count {
		return "", nil, io.EOF
	}
	if keySize > MaxKeySize || valueSize > MaxValueSize {
		return "", nil, ErrMalformed
	}
	r.count++
	b, err := r.read(keySize + valueSize)
	return string(b[:keySize]), b[keySize:], err
}
