// SPDX-License-Identifier: MIT

package regfast

// This file has the encodings of docs/reference/binary-protocol.md.

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"regfast/internal/lifecycle"
	"regfast/internal/ring"
)

const (
	preface      = "\xabRFB\x01\x00\x00\x00"
	headerSize   = 12
	maxReplySize = 1<<20 - headerSize
	maxNameSize  = 255
	maxMetaPairs = 256
	maxMetaText  = 4096
	// maxMetaSize includes "=" and a newline for each pair.
	maxMetaSize   = maxMetaText + 2*maxMetaPairs
	maxBatchKeys  = 1024
	maxPins       = 1000
	nextWeightKey = "next-weight"
	slowStartKey  = "slow-start-percent"
	// withExceptions is the name of v2 while a member has disabled points or pins.
	withExceptions = "v2_exceptions"
)

const (
	opConnectionError   = 0
	opMatchMany         = 2
	opOwners            = 3
	opPing              = 7
	opWatch             = 8
	opRegister          = 9
	opDeregister        = 10
	opAuth              = 11
	opRegistries        = 13
	opDeregisterCrashed = 14
	opMatchWith         = 15
	opOwnersAcrossZones = 16
)

const (
	statusOK              = 0
	statusNotFound        = 1
	statusTooLarge        = 4
	statusStale           = 7
	statusAlone           = 8
	statusNotFoundAlone   = 9
	statusUnauthenticated = 10
	statusDenied          = 11
)

var (
	le           = binary.LittleEndian
	errMalformed = errors.New("malformed reply")
)

// A frame is one request or reply. A reply has the id of its request.
type frame struct {
	op, status uint8
	id         uint32
	payload    []byte
}

func (f frame) appendTo(b []byte) []byte {
	b = le.AppendUint32(b, uint32(len(f.payload)))
	b = le.AppendUint32(append(b, f.op, f.status, 0, 0), f.id)
	return append(b, f.payload...)
}

// hasFrame reports whether a whole frame can be read without blocking.
func hasFrame(r *bufio.Reader) bool {
	buffered, _ := r.Peek(r.Buffered())
	return len(buffered) >= headerSize && le.Uint32(buffered) <= uint32(len(buffered)-headerSize)
}

func readFrame(r *bufio.Reader) (frame, error) {
	header, err := r.Peek(headerSize)
	if err != nil {
		return frame{}, err
	}
	size := le.Uint32(header)
	if size > maxReplySize || le.Uint16(header[6:]) != 0 {
		return frame{}, errMalformed
	}
	f := frame{op: header[4], status: header[5], id: le.Uint32(header[8:]), payload: make([]byte, size)}
	// Discard cannot fail after Peek.
	r.Discard(headerSize)
	_, err = io.ReadFull(r, f.payload)
	return f, err
}

// result interprets the status. ErrNotFound is an answer too, so it comes with a state.
func (f frame) result() (ClusterState, error) {
	state := Unavailable
	kind := ErrUnavailable
	switch f.status {
	case statusOK:
		return Current, nil
	case statusAlone:
		return Alone, nil
	case statusStale:
		return Stale, nil
	case statusNotFound:
		state = Current
		kind = ErrNotFound
	case statusNotFoundAlone:
		state = Alone
		kind = ErrNotFound
	case statusTooLarge:
		kind = ErrLimit
	case statusUnauthenticated:
		kind = ErrUnauthenticated
	case statusDenied:
		kind = ErrDenied
	}
	return state, fmt.Errorf("%w: %s", kind, cleanText(string(f.payload)))
}

// cleanText returns at most maxNameSize bytes of valid UTF-8 without control characters.
func cleanText(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxNameSize)], "")
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}

func isControl(r rune) bool { return r < 0x20 || r == 0x7f }

func isName(name string) bool {
	return name != "" && len(name) <= maxNameSize && !strings.ContainsFunc(name, isControl)
}

func checkName(what, name string) error {
	if !isName(name) {
		return fmt.Errorf("%w: %s %.64q: expected 1 to %d bytes without control characters",
			ErrInvalid, what, name, maxNameSize)
	}
	return nil
}

// appendNames appends each name after one byte with its length.
func appendNames(b []byte, names ...string) []byte {
	for _, name := range names {
		b = append(append(b, byte(len(name))), name...)
	}
	return b
}

func appendKey(b []byte, key string) []byte {
	return append(le.AppendUint16(b, uint16(len(key))), key...)
}

// fencingToken extracts the token from a group version.
func fencingToken(version uint64) uint64 {
	if version>>63 == 0 {
		return 0
	}
	return version &^ (1 << 63)
}

// A decoder reads the fields of a payload. Beyond its end it sets err, and returns zeros.
type decoder struct {
	rest []byte
	err  error
}

// require marks the payload as malformed unless ok is true.
func (d *decoder) require(ok bool) {
	if !ok {
		d.err = errMalformed
	}
}

func (d *decoder) take(size int) []byte {
	d.require(size <= len(d.rest))
	if d.err != nil {
		return make([]byte, size)
	}
	b := d.rest[:size]
	d.rest = d.rest[size:]
	return b
}

func (d *decoder) u8() uint8    { return d.take(1)[0] }
func (d *decoder) u16() int     { return int(le.Uint16(d.take(2))) }
func (d *decoder) u32() uint32  { return le.Uint32(d.take(4)) }
func (d *decoder) u64() uint64  { return le.Uint64(d.take(8)) }
func (d *decoder) text() string { return string(d.take(int(d.u8()))) }

func (d *decoder) flag() bool {
	value := d.u8()
	d.require(value <= 1)
	return value == 1
}

func (d *decoder) name() string {
	name := d.text()
	d.require(isName(name))
	return name
}

// owner reads an id and an address, which share one allocation.
func (d *decoder) owner(token uint64, state ClusterState) Owner {
	id := d.take(int(d.u8()))
	addr := d.take(int(d.u8()))
	both := string(id) + string(addr)
	owner := Owner{both[:len(id)], both[len(id):], token, state}
	d.require(isName(owner.ID) && isName(owner.Addr))
	return owner
}

// end returns an error if the payload was malformed, or has bytes left.
func (d *decoder) end() error {
	d.require(len(d.rest) == 0)
	return d.err
}

// decodeMember reads a member record. It skips fields that a newer registry has appended.
func decodeMember(record []byte) (*Member, error) {
	d := decoder{rest: record}
	m := &Member{NextWeight: -1}
	m.ID = d.name()
	m.Addr = d.name()
	m.Weight = d.u16()
	m.decodeStatus(&d)
	m.HashKey = d.text()
	m.Source = nameOf(d.u8(), "gossip", "lease", "etcd", "kubernetes", "etcd_import")
	m.Reason = nameOf(d.u8(), "registered", "replaced", "recovered", "draining", "stopped",
		"crashed", "expired", "check_failed", "drained")
	m.TTL = time.Duration(d.u32()) * time.Second
	m.Since = time.UnixMilli(int64(d.u64()))
	m.Instance = d.u64()
	m.Output = d.text()
	if err := m.decodeMeta(&d); err != nil {
		return nil, err
	}
	m.decodeFailure(&d)
	if len(d.rest) > 0 {
		m.decodeMarks(&d)
	}
	if len(d.rest) > 0 {
		m.Load = d.u64()
		m.DisabledPoints = string(d.take(d.u16()))
		d.require(ring.IsValidSet(m.DisabledPoints))
	}
	return m, d.err
}

// decodeStatus reads the byte with the member's state and flags. The weight must have been read.
func (m *Member) decodeStatus(d *decoder) {
	const (
		stateMask          = 0x0f
		stateDraining      = 4
		unhealthyFlag      = 0x10
		panicFlag          = 0x20
		rebalancingOffFlag = 0x40
	)
	status := d.u8()
	state := status & stateMask
	inPanic := status&panicFlag != 0
	if state > stateDraining {
		// A state that this version does not know keeps the member out of the ring.
		state = stateDraining
		inPanic = false
	}
	m.State = nameOf(state, "alive", "leaving", "left", "failed", "draining")
	m.Healthy = status&unhealthyFlag == 0
	m.RebalancingOff = status&rebalancingOffFlag != 0
	if m.isActive() {
		m.InRing = m.Healthy || inPanic
		d.require(m.Weight > 0)
	}
	if inPanic {
		d.require(m.isActive() && !m.Healthy)
	}
}

func (m *Member) decodeMeta(d *decoder) error {
	meta := string(d.take(d.u16()))
	if len(meta) > maxMetaSize || strings.Count(meta, "\n") > maxMetaPairs {
		return errMalformed
	}
	for line := range strings.Lines(meta) {
		key, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		d.require(ok)
		m.addMeta(key, value)
	}
	return nil
}

// decodeFailure reads why the member is unhealthy. An unknown value counts as "error".
func (m *Member) decodeFailure(d *decoder) {
	failure := d.u8()
	if failure > uint8(lifecycle.FailureNeverPassed) {
		failure = uint8(lifecycle.FailureError)
	}
	if !m.Healthy {
		m.Failure = nameOf(failure, "error", "timeout", "never_passed")
	}
}

// decodeMarks reads the weight and the pins that an operator has set.
func (m *Member) decodeMarks(d *decoder) {
	m.MarkedWeight = d.u16()
	count := d.u16()
	d.require(count <= maxPins)
	for i := 0; i < count && d.err == nil; i++ {
		m.Pins = append(m.Pins, d.u64())
		d.require(i == 0 || m.Pins[i-1] < m.Pins[i])
	}
}

// addMeta stores a pair of metadata. A valid next weight goes into NextWeight instead of Meta.
func (m *Member) addMeta(key, value string) {
	if key == nextWeightKey {
		if weight, err := strconv.ParseUint(value, 10, 16); err == nil {
			if m.isRunning() && m.Reason != "drained" {
				m.NextWeight = int(weight)
			}
			return
		}
	}
	if m.Meta == nil {
		m.Meta = map[string]string{}
	}
	m.Meta[key] = value
}
