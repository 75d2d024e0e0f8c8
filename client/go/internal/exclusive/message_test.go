// SPDX-License-Identifier: MIT

package exclusive

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

type vector struct {
	Name, Secret, Kind, Placement, Group, Message string
	SenderID                                      string `json:"sender_id"`
	SenderInstance                                uint64 `json:"sender_instance"`
	ReceiverID                                    string `json:"receiver_id"`
	ReceiverInstance                              uint64 `json:"receiver_instance"`
	Number, Copy                                  uint64
	Ranges, Entries                               [][2]string
	Bits                                          []int
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func readVectors() (vectors []vector) {
	must(0, json.Unmarshal(must(os.ReadFile("../../../../tests/vectors/handover/messages.json")), &vectors))
	return vectors
}

func (v vector) ticket() *Ticket {
	t := &Ticket{Kind: Kind(slices.Index([]string{"", "offer", "transfer", "copy"}, v.Kind)), Group: v.Group, Number: v.Number, Copy: v.Copy,
		Sender: Name{v.SenderID, v.SenderInstance}, Receiver: Name{v.ReceiverID, v.ReceiverInstance}}
	t.Placement = Placement(slices.Index([]string{"v2", "crc32"}, v.Placement))
	for _, r := range v.Ranges {
		t.Ranges = append(t.Ranges, Range{must(strconv.ParseUint(r[0], 16, 64)), must(strconv.ParseUint(r[1], 16, 64))})
	}
	if v.Copy != 0 {
		t.Changed = new(Bitmap)
	}
	for _, n := range v.Bits {
		t.Changed[n/8] |= 1 << (n % 8)
	}
	return t
}

// An entry here is a key and a value in hexadecimal.
func encode(t *Ticket, secret string, entries [][2]string) []byte {
	var b bytes.Buffer
	w := NewWriter(&b, t, secret)
	for _, e := range entries {
		must(0, w.Add(string(must(hex.DecodeString(e[0]))), must(hex.DecodeString(e[1]))))
	}
	must(0, w.Close())
	return b.Bytes()
}

func decode(message []byte, secrets ...string) (t *Ticket, entries [][2]string, err error) {
	r, t, err := NewReader(bytes.NewReader(message), secrets...)
	for err == nil {
		var key string
		var value []byte
		if key, value, err = r.Next(); err == io.EOF {
			return t, entries, nil
		}
		entries = append(entries, [2]string{hex.EncodeToString([]byte(key)), hex.EncodeToString(value)})
	}
	return nil, nil, err
}

func TestVectors(t *testing.T) {
	for _, v := range readVectors() {
		message := must(hex.DecodeString(v.Message))
		if !bytes.Equal(encode(v.ticket(), v.Secret, v.Entries), message) {
			t.Errorf("%s is encoded differently", v.Name)
		}
		if ticket, entries, err := decode(message, "another", v.Secret); !reflect.DeepEqual(ticket, v.ticket()) || !slices.Equal(entries, v.Entries) {
			t.Errorf("%s: got %v, %v and the error %v", v.Name, ticket, entries, err)
		}
		if _, _, err := decode(message, "another"); err != ErrProof {
			t.Errorf("%s with another secret: got the error %v", v.Name, err)
		}
		for size := len(message) - 1; size >= 0; size -= 1 + size/100 {
			if _, _, err := decode(message[:size], v.Secret); err != io.ErrUnexpectedEOF {
				t.Errorf("the first %d bytes of %s: got the error %v", size, v.Name, err)
			}
		}
	}
}

func TestMalformedTickets(t *testing.T) {
	for name, change := range map[string]func(*Ticket){
		"kind":             func(t *Ticket) { t.Kind = 4 },
		"placement":        func(t *Ticket) { t.Placement = 2 },
		"number":           func(t *Ticket) { t.Number = 0 },
		"copy of an offer": func(t *Ticket) { t.Copy, t.Changed = 1, new(Bitmap) },
		"reversed range":   func(t *Ticket) { t.Ranges = Set{{2, 1}} },
		"touching ranges":  func(t *Ticket) { t.Ranges = Set{{1, 2}, {3, 4}} },
		"descending":       func(t *Ticket) { t.Ranges = Set{{5, 6}, {1, 2}} },
	} {
		ticket := &Ticket{Kind: Offer, Number: 1}
		change(ticket)
		if _, _, err := decode(encode(ticket, "", nil), ""); err != ErrMalformed {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}

func TestAMessageWithAnOversizedEntryGetsNoEndMark(t *testing.T) {
	var b bytes.Buffer
	w := NewWriter(&b, &Ticket{Kind: Transfer, Number: 1}, "")
	_ = w.Add("key", make([]byte, MaxValueSize+1)) // as by a Pack that ignores errors
	if _, _, err := decode(b.Bytes(), ""); w.Close() == nil || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Error("got the error", err)
	}
}

// FuzzMessage adds a valid proof, so that the input reaches the parsers.
func FuzzMessage(f *testing.F) {
	for _, v := range readVectors() {
		message := must(hex.DecodeString(v.Message))
		end := 4 + le.Uint32(message)
		f.Add(message[4:end], message[end+32:])
	}
	f.Fuzz(func(t *testing.T, ticket, rest []byte) {
		_, _, _ = decode(ticket, "")
		first, entries, err := decode(slices.Concat(le.AppendUint32(nil, uint32(len(ticket))), ticket, prove("", ticket), rest), "")
		if err != nil {
			return
		}
		second, again, err := decode(encode(first, "", entries), "")
		if err != nil || !reflect.DeepEqual(first, second) || !slices.Equal(entries, again) || !slices.Equal(All.minus(All.minus(first.Ranges)), first.Ranges) {
			t.Errorf("%v has become %v, with the error %v", first, second, err)
		}
	})
}
