// SPDX-License-Identifier: MIT

package exclusive

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

type vector struct {
	Name, Secret, Kind, Placement, Group, Message                  string
	SenderID                                                       string `json:"sender_id"`
	SenderInstance                                                 uint64 `json:"sender_instance"`
	ReceiverID                                                     string `json:"receiver_id"`
	ReceiverInstance                                               uint64 `json:"receiver_instance"`
	Addr                                                           string
	Number, Nonce, Echo, Time, Flags, Transfer, Arriving, Coverage uint64
	Ranges, Asked, Claimed, Awaited, Labels, Entries               [][]string
	Oversized                                                      []string
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func readVectors() (vectors []vector) {
	must(0, json.Unmarshal(must(os.ReadFile("../../../../tests/vectors/handover/messages-2.json")), &vectors))
	return vectors
}

func parseNumber(text string) uint64 { return must(strconv.ParseUint(text, 16, 64)) }

func parseSet(ranges [][]string) (s Set) {
	for _, r := range ranges {
		s = append(s, Range{parseNumber(r[0]), parseNumber(r[1])})
	}
	return s
}

func (v vector) envelope() *Envelope {
	t := &Envelope{Group: v.Group, Number: v.Number,
		Sender: Name{v.SenderID, v.SenderInstance}, Receiver: Name{v.ReceiverID, v.ReceiverInstance},
		SenderAddr: v.Addr, Nonce: v.Nonce, EchoedNonce: v.Echo, Timestamp: v.Time, TransferNumber: v.Transfer, ArrivingNumber: v.Arriving, CoverageMillis: v.Coverage,
		AskedKeys: parseSet(v.Asked), ClaimedKeys: parseSet(v.Claimed), AwaitedKeys: parseSet(v.Awaited)}
	t.Kind = Kind(slices.Index([]string{"", "offer", "transfer", "reserved", "answer", "sample"}, v.Kind))
	t.Placement = Placement(slices.Index([]string{"v2", "crc32"}, v.Placement))
	for i, r := range parseSet(v.Labels) {
		t.Labels = append(t.Labels, Span{r, Label{parseNumber(v.Labels[i][2]), parseNumber(v.Labels[i][3]), v.Labels[i][4] == "1"}})
	}
	t.Ranges = parseSet(v.Ranges).union(t.Labels.keys())
	for i, flag := range t.flags() {
		*flag = v.Flags>>i&1 != 0
	}
	return t
}

func (v vector) entries() (entries []Entry) {
	for _, e := range v.Entries {
		entries = append(entries, Entry{Key: string(must(hex.DecodeString(e[0]))), Value: must(hex.DecodeString(e[1]))})
	}
	for _, position := range v.Oversized {
		entries = append(entries, Entry{IsOversized: true, Position: parseNumber(position)})
	}
	return entries
}

func encode(t *Envelope, secret string, entries []Entry) []byte {
	var b bytes.Buffer
	w := NewWriter(&b, t, secret)
	for _, e := range entries {
		if e.IsOversized {
			must(0, w.MarkOversized(e.Position))
		} else {
			must(0, w.Add(e.Key, e.Value))
		}
	}
	must(0, w.Close())
	return b.Bytes()
}

func decode(message []byte, secrets ...string) (t *Envelope, entries []Entry, err error) {
	r, t, err := NewReader(bytes.NewReader(message), secrets...)
	for err == nil {
		var entry Entry
		if entry, err = r.Next(); err == io.EOF {
			return t, entries, nil
		}
		entries = append(entries, entry)
	}
	return nil, nil, err
}

func TestEncodingOfVectors(t *testing.T) {
	for _, v := range readVectors() {
		if hex.EncodeToString(encode(v.envelope(), v.Secret, v.entries())) != v.Message {
			t.Errorf("%s is encoded differently", v.Name)
		}
	}
}

func TestDecodingOfVectors(t *testing.T) {
	for _, v := range readVectors() {
		message := must(hex.DecodeString(v.Message))
		envelope, entries, err := decode(message, "another", v.Secret)
		if !reflect.DeepEqual(envelope, v.envelope()) || !reflect.DeepEqual(entries, v.entries()) {
			t.Errorf("%s: got %v, %v and the error %v", v.Name, envelope, entries, err)
		}
		if _, _, err := decode(message, "another"); err != ErrProof {
			t.Errorf("%s with another secret: got the error %v", v.Name, err)
		}
		for size := len(message) - 1; size >= 0; size -= 1 + size/100 {
			if _, _, err := decode(message[:size], v.Secret); err != io.ErrUnexpectedEOF {
				t.Errorf("the first %d bytes of %s: got the error %v", size, v.Name, err)
			}
			changed := slices.Clone(message)
			changed[size] ^= 1
			if _, _, err := decode(changed, v.Secret); err == nil {
				t.Errorf("%s is accepted with a change of byte %d", v.Name, size)
			}
		}
	}
}

func TestMalformedEnvelopes(t *testing.T) {
	for name, change := range map[string]func(*Envelope){
		"kind":               func(t *Envelope) { t.Kind = 6 },
		"reserved kind":      func(t *Envelope) { t.Kind = reservedKind },
		"placement":          func(t *Envelope) { t.Placement = 2 },
		"number":             func(t *Envelope) { t.Number = 0 },
		"time":               func(t *Envelope) { t.Timestamp = 1 << 62 },
		"overlapping labels": func(t *Envelope) { t.Kind, t.Labels = Transfer, labelAll(Set{{1, 2}, {2, 3}}, Label{}) },
		"reversed range":     func(t *Envelope) { t.Ranges = Set{{2, 1}} },
		"touching ranges":    func(t *Envelope) { t.Ranges = Set{{1, 2}, {3, 4}} },
		"descending":         func(t *Envelope) { t.Ranges = Set{{5, 6}, {1, 2}} },
	} {
		envelope := &Envelope{Kind: Offer, Number: 1}
		change(envelope)
		if _, _, err := decode(encode(envelope, "", nil), ""); err != ErrMalformed {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}

// FuzzMessage adds valid proofs, so that the input reaches the parsers.
func FuzzMessage(f *testing.F) {
	for _, v := range readVectors() {
		header, body := v.envelope().encode()
		f.Add([]byte(header), []byte(body), slices.Concat(appendSizes(nil, 1, 1), []byte("kv"), appendSizes(nil, endMark, 1)))
	}
	sized := func(b []byte) []byte { return append(le.AppendUint32(nil, uint32(len(b))), b...) }
	f.Fuzz(func(t *testing.T, header, body, rest []byte) {
		_, _, _ = decode(header, "")
		frames := frameWriter{chain: newChain(""), buffer: le.AppendUint32(nil, magic)}
		frames.add(header)
		frames.add(append(sized(body), rest...))
		first, entries, err := decode(frames.buffer, "")
		if err != nil {
			return
		}
		second, again, err := decode(encode(first, "", entries), "")
		if err != nil || !reflect.DeepEqual(first, second) || !reflect.DeepEqual(entries, again) || !slices.Equal(All.minus(All.minus(first.Ranges)), first.Ranges) {
			t.Errorf("%v has become %v, with the error %v", first, second, err)
		}
	})
}
