// SPDX-License-Identifier: MIT

package regfast

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// record encodes a member of weight 3 as a change, with extra bytes after its known fields.
func record(id string, status byte, meta string, extra ...byte) []byte {
	b := append(le.AppendUint16(appendNames(nil, id, id+":80"), 3), status)
	b = append(b, make([]byte, 1+1+1+4+8+8+1)...) // from the hash key to the output
	b = slices.Concat(le.AppendUint16(b, uint16(len(meta))), []byte(meta), []byte{0}, extra)
	return append(le.AppendUint16([]byte{0}, uint16(len(b))), b...)
}

// tail has the fields after the failure: the marked weight 5, pins, the load 60 and disabled points.
func tail(disabled string, pins ...uint64) []byte {
	b := le.AppendUint16(le.AppendUint16(nil, 5), uint16(len(pins)))
	for _, position := range pins {
		b = le.AppendUint64(b, position)
	}
	return append(le.AppendUint16(le.AppendUint64(b, 60), uint16(len(disabled))), disabled...)
}

func removal(id string) []byte { return appendNames([]byte{1}, id) }

func page(placement string, isSnapshot, hasMore byte, changes ...[]byte) []byte {
	b := le.AppendUint64(le.AppendUint64(le.AppendUint64(nil, 7), 1<<63|42), 0)
	b = appendNames(le.AppendUint16(append(b, isSnapshot, hasMore), uint16(len(changes))), placement)
	return append(b, slices.Concat(changes...)...)
}

// applySealed corrects the digest of a page, which a fuzzer could not guess.
func applySealed(s *stream, page []byte) (bool, error) {
	isComplete, err := s.apply(page)
	if err != nil && err != errMalformed && !errors.Is(err, ErrLimit) {
		want := Snapshot{listedPlacement: s.base.listedPlacement, Members: merge(s.base.Members, s.changes)}
		le.PutUint64(page[16:], want.computeDigest())
		return s.apply(page)
	}
	return isComplete, err
}

func validPages(placement string) [][]byte {
	return [][]byte{
		page(placement, 1, 1, record("abandoned", 0, "")),
		page(placement, 1, 1, record("b", 0, "next-weight=0\nzone=a\n"), record("gone", 0x30, "")),
		page(placement, 0, 0, record("a", 0xc0, "", append(tail("2c", 7, 9), 1, 2, 3)...)),
		page(placement, 0, 0, removal("gone"), removal("unknown"), record("c", 0x29, "next-weight=5\n")),
	}
}

func TestStreamAcceptsTheRecordsOfANewerRegistry(t *testing.T) {
	s := stream{received: &Snapshot{Group: "web"}}
	for i, page := range validPages("v2") {
		if isComplete, err := applySealed(&s, page); err != nil || isComplete != (i >= 2) {
			t.Fatalf("page %d: got %v, %v", i, isComplete, err)
		}
	}
	m := s.received.Members
	if len(m) != 3 || !m[0].InRing || m[1].NextWeight != 0 || len(m[1].Meta) != 1 || m[2].State != "draining" ||
		s.received.FencingToken != 42 || !m[0].RebalancingOff || m[0].Load != 60 || !slices.Equal(m[0].Pins, []uint64{7, 9}) {
		t.Errorf("got %+v", s.received)
	}
}

func TestTheNextRingHasTheMarkedWeight(t *testing.T) {
	next := nextMembers([]*Member{{State: "draining", Healthy: true, NextWeight: 1000, MarkedWeight: 7}})
	if len(next) != 1 || next[0].Weight != 7 {
		t.Errorf("got %+v", next)
	}
}

func TestStreamRejects(t *testing.T) {
	for name, page := range map[string][]byte{
		"a wrong digest":             page("v2", 1, 0, record("a", 0, "")),
		"a delta without a snapshot": page("v2", 0, 0),
		"extra bytes":                append(page("v2", 1, 0), 0),
		"a truncated record":         page("v2", 1, 1, record("a", 0, "")[:20]),
		"a healthy member in panic":  page("v2", 1, 1, record("a", 0x20, "")),
		"too much metadata":          page("v2", 1, 1, record("a", 0, "k="+strings.Repeat("v", maxMetaSize-2)+"\n")),
		"too many pairs":             page("v2", 1, 1, record("a", 0, strings.Repeat("k=v\n", maxMetaPairs+1))),
		"pins out of order":          page("v2", 1, 1, record("a", 0, "", tail("", 9, 7)...)),
		"a disabled point 0":         page("v2", 1, 1, record("a", 0, "", tail("1")...)),
		"an invalid digit":           page("v2", 1, 1, record("a", 0, "", tail("2G2")...)),
		"a control character":        page("v2", 1, 1, record("\n", 0, "")),
	} {
		s := stream{received: &Snapshot{Group: "web"}}
		if _, err := s.apply(page); err == nil {
			t.Error("accepted", name)
		}
	}
}

func TestStreamHasABudget(t *testing.T) {
	s := stream{received: &Snapshot{Group: "web"}, maxSize: 1 << 20}
	var err error
	for i := 0; err == nil && i < 1000; i++ {
		_, err = s.apply(page("v2", byte(1-min(i, 1)), 1, record(fmt.Sprint(i), 0, "k="+strings.Repeat("v", 4000)+"\n")))
	}
	if !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), `"web"`) || !strings.Contains(err.Error(), "MaxCopyMemory") {
		t.Errorf("endless pages: got %v", err)
	}
}

func TestTheDefaultBudgetAdmitsTheRingsOfARegistry(t *testing.T) {
	for _, c := range []struct {
		placement     string
		count, weight int
		fits          bool
	}{{"v2", 65535, 1000, true}, {"v2", 1515, 65535, true}, {"crc32", 20250, 1000, true}, {"crc32", 400, 65535, false}, {"v2", 3000, 65535, false}} {
		members := slices.Repeat([]*Member{{Weight: c.weight, InRing: true, size: 4000}}, c.count)
		s := Snapshot{Placement: c.placement, Members: members, maxSize: defaultCopyMemory}
		if err := s.checkSize(); (err == nil) != c.fits {
			t.Errorf("%v: got %v", c, err)
		}
	}
}

// FuzzWatchStream takes the bytes that a registry sends, and uses each snapshot that results.
func FuzzWatchStream(f *testing.F) {
	for _, placement := range []string{"v2", withExceptions, "crc32", "nginx"} {
		var data []byte
		for _, page := range validPages(placement) {
			data = frame{op: opWatch, payload: page}.appendTo(data)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := stream{received: &Snapshot{Group: "web"}}
		var previous *owners
		for r := bufio.NewReader(bytes.NewReader(data[:min(len(data), 1024)])); ; {
			frame, err := readFrame(r)
			if err != nil {
				return
			}
			if _, err := frame.result(); err != nil {
				return
			}
			isComplete, err := applySealed(&s, frame.payload)
			if err != nil || isComplete && s.received.prepare(previous) != nil {
				return
			}
			if isComplete {
				previous = s.received.owners
				checkSnapshot(t, s.received)
			}
		}
	})
}

func checkSnapshot(t *testing.T, s *Snapshot) {
	fresh, _ := newOwners(s.Placement, s.owners.members, nil)
	for _, m := range s.Members {
		if s.Member(m.ID) != m {
			t.Fatalf("member %q is repeated or out of order", m.ID)
		}
		if next, err := s.NextOwner(m.ID); err == nil && next.NextWeight == 0 {
			t.Fatalf("the next owner %q is leaving", next.ID)
		}
		if fresh.ring != nil && (fresh.of(m.ID) != s.owners.of(m.ID) || !s.Member(fresh.of(m.ID).ID).InRing) {
			t.Fatalf("the owner of %q depends on earlier updates, or is not in the ring", m.ID)
		}
	}
}
