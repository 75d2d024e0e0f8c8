// SPDX-License-Identifier: MIT

package exclusive

import (
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"io"
	"slices"
)

const (
	maxHeaderSize = 2 << 10
	maxFrameSize  = 64 << 10
)

func hmacSHA256(secret string, data []byte) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(data)
	return mac.Sum(nil)
}

// A chain computes the MACs of successive frames. Each covers the one before, so no frame can be moved.
type chain struct {
	mac  hash.Hash
	last [sha256.Size]byte
}

// NoSecret stands for the empty secret. It is too short to be a real one.
const NoSecret = "none"

func newChain(secret string) *chain {
	if secret == NoSecret {
		secret = ""
	}
	return &chain{mac: hmac.New(sha256.New, hmacSHA256(secret, []byte("regfast handover 2")))}
}

func (c *chain) next(data []byte) []byte {
	c.mac.Reset()
	c.mac.Write(c.last[:])
	c.mac.Write(le.AppendUint32(nil, uint32(len(data))))
	c.mac.Write(data)
	return c.mac.Sum(c.last[:0])
}

// A frameWriter sends each write in as few frames as possible.
type frameWriter struct {
	out   io.Writer
	chain *chain
	// buffer has the bytes that are written together with the next frame.
	buffer []byte
}

// add appends a frame to the buffer.
func (w *frameWriter) add(data []byte) {
	w.buffer = append(le.AppendUint32(w.buffer, uint32(len(data))), data...)
	w.buffer = append(w.buffer, w.chain.next(data)...)
}

func (w *frameWriter) Write(p []byte) (n int, err error) {
	for data := range slices.Chunk(p, maxFrameSize) {
		w.add(data)
		if _, err := w.out.Write(w.buffer); err != nil {
			return n, err
		}
		n += len(data)
		w.buffer = w.buffer[:0]
	}
	return n, nil
}

// A frameReader returns only the bytes of frames that it has checked.
type frameReader struct {
	in io.Reader
	// chains has one element for each secret, until the first frame has matched one.
	chains []*chain
	buffer []byte
	// rest is the part of the last frame that has not been read.
	rest []byte
}

// next returns a frame, which is valid until the next call.
func (r *frameReader) next(maxSize uint32) ([]byte, error) {
	size, err := readUint32(r.in)
	if err != nil {
		return nil, err
	}
	if size == 0 || size > maxSize {
		return nil, ErrMalformed
	}
	total := int(size) + sha256.Size
	r.buffer = slices.Grow(r.buffer[:0], total)[:total]
	if _, err := io.ReadFull(r.in, r.buffer); err != nil {
		return nil, unexpected(err)
	}
	data := r.buffer[:size]
	for i, c := range r.chains {
		expectedMAC := c.next(data)
		if hmac.Equal(expectedMAC, r.buffer[size:]) {
			r.chains = r.chains[i : i+1]
			return data, nil
		}
	}
	return nil, ErrProof
}

func (r *frameReader) Read(p []byte) (n int, err error) {
	if len(r.rest) == 0 {
		r.rest, err = r.next(maxFrameSize)
	}
	n = copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, err
}
