// SPDX-License-Identifier: MIT

package exclusive

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
)

// The limits of a message, in bytes.
const (
	MaxKeySize   = 65264
	MaxValueSize = 16 << 20
	maxBodySize  = 32 << 20 // of a ticket
)

// bufferSize lets a frame fit the 32 KiB that net/http copies at a time. Each message allocates it three times.
const bufferSize = 31 << 10

const (
	magic         = 0x32484652 // "RFH2"
	endMark       = math.MaxUint32
	oversizedMark = math.MaxUint32 - 1
)

// A Reply is the word with which a receiver ends a message.
type Reply string

// The replies. A sender treats anything else like NoReply.
const (
	NoReply Reply = ""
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

// A Writer encodes one message. After an error it writes nothing more, so the message has no end mark.
type Writer struct {
	out   *bufio.Writer
	count uint32
}

// NewWriter begins a message with its ticket.
func NewWriter(out io.Writer, t *Ticket, secret string) *Writer {
	header, body := t.encode()
	frames := &frameWriter{out: out, chain: newChain(secret), buffer: le.AppendUint32(nil, magic)}
	frames.add(header)
	size := bufferSize
	if !t.Kind.HasEntries() {
		size = min(size, len(body)+64)
	}
	w := &Writer{out: bufio.NewWriterSize(frames, size)}
	_ = w.write(le.AppendUint32(nil, uint32(len(body))), body) // the next call reports it
	return w
}

func (w *Writer) write(parts ...[]byte) (err error) {
	for _, part := range parts {
		_, err = w.out.Write(part)
	}
	return err
}

func appendSizes(b []byte, key, value uint32) []byte {
	return le.AppendUint32(le.AppendUint32(b, key), value)
}

// Add writes an entry that is within MaxKeySize and MaxValueSize.
func (w *Writer) Add(key string, value []byte) error {
	w.count++
	return w.write(append(appendSizes(w.out.AvailableBuffer(), uint32(len(key)), uint32(len(value))), key...), value)
}

// MarkOversized tells the receiver to leave out the key at a position.
func (w *Writer) MarkOversized(position uint64) error {
	w.count++
	return w.write(le.AppendUint64(appendSizes(nil, oversizedMark, 8), position))
}

// Flush sends what has been written.
func (w *Writer) Flush() error { return w.out.Flush() }

// Close writes the end mark, and returns the first error.
func (w *Writer) Close() error {
	_ = w.write(appendSizes(nil, endMark, w.count)) // Flush reports it
	return w.Flush()
}

// A Reader decodes one message.
type Reader struct {
	in    io.Reader
	count uint32
	head  [8]byte // of the last entry
}

// NewReader reads a ticket, whose proof must match one of the secrets.
func NewReader(in io.Reader, secrets ...string) (*Reader, *Ticket, error) {
	first, err := readUint32(in)
	if err != nil {
		return nil, nil, err
	}
	if first != magic {
		return nil, nil, ErrMalformed
	}
	frames := &frameReader{in: in}
	for _, secret := range secrets {
		frames.chains = append(frames.chains, newChain(secret))
	}
	var d decoder
	if d.rest, err = frames.next(maxHeaderSize); err != nil {
		return nil, nil, err
	}
	t := d.header()
	size, err := readUint32(frames)
	if err != nil {
		return nil, nil, err
	}
	if d.isMalformed || size > maxBodySize {
		return nil, nil, ErrMalformed
	}
	if d.rest, err = readGradually(frames, size); err != nil {
		return nil, nil, err
	}
	if d.body(t); d.isMalformed {
		return nil, nil, ErrMalformed
	}
	return &Reader{in: frames}, t, nil
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readGradually allocates memory only for the bytes that arrive.
func readGradually(in io.Reader, size uint32) ([]byte, error) {
	var b bytes.Buffer
	_, err := io.CopyN(&b, in, int64(size))
	return b.Bytes(), unexpected(err)
}

func read(in io.Reader, size uint32) ([]byte, error) {
	b := make([]byte, size)
	_, err := io.ReadFull(in, b)
	return b, unexpected(err)
}

func readUint32(in io.Reader) (uint32, error) {
	b, err := read(in, 4)
	return le.Uint32(b), err
}

// An Entry has a key and a value that belongs to the caller, or else marks the position of an oversized one.
type Entry struct {
	Key         string
	Value       []byte
	IsOversized bool
	Position    uint64
}

// Next returns an entry, or io.EOF at the end mark.
func (r *Reader) Next() (Entry, error) {
	head := r.head[:]
	if _, err := io.ReadFull(r.in, head); err != nil {
		return Entry{}, unexpected(err)
	}
	keySize, valueSize := le.Uint32(head), le.Uint32(head[4:])
	if keySize == endMark && valueSize == r.count {
		return Entry{}, io.EOF
	}
	r.count++
	if keySize == oversizedMark && valueSize == 8 {
		b, err := read(r.in, 8)
		return Entry{IsOversized: true, Position: le.Uint64(b)}, err
	}
	if keySize > MaxKeySize || valueSize > MaxValueSize {
		return Entry{}, ErrMalformed
	}
	b, err := read(r.in, keySize+valueSize)
	return Entry{Key: string(b[:keySize]), Value: b[keySize:]}, err
}

// Skip reads up to the end mark.
func (r *Reader) Skip() error {
	for {
		if _, err := r.Next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}
