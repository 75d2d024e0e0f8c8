// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"regfast/internal/lifecycle"
)

const (
	maxRenewalInterval = 5 * time.Second // so that a silent registry is noticed soon, whatever the TTL
	maxStandbyInterval = time.Second
	maxRetryInterval   = 2 * time.Second
	releaseTimeout     = 100 * time.Millisecond

	// writeSettleDelay covers connecting to a distant registry, and its 500 ms of waiting for a majority.
	writeSettleDelay = 1500 * time.Millisecond
)

const (
	resultConfirmed = iota
	resultUnconfirmed
	resultSuperseded
	resultConflict
	resultDeleted
	resultInvalid
)

var errNotRegistered = fmt.Errorf("%w: not registered yet", ErrUnavailable)

// fields has the parts of a lease that can change.
type fields struct {
	lifecycle.Fields
	addr string
}

// A write is one REGISTER or DEREGISTER, with its result.
type write struct {
	fields   fields
	sequence uint64
	sent     time.Time
	result   uint8
	message  string
}

// send counts a final result as Current, and one that other registries should get too as Alone.
func (w write) send(ctx context.Context, cn *conn, op uint8, request []byte) (write, ClusterState, error) {
	// The kernel retransmits a request even if the process is dead or frozen. Without a time limit, an
	// old renewal would arrive when a partition ends, and give the member keys for another TTL.
	limitRetransmission(cn.socket, maxRenewalInterval)
	payload, _, err := cn.roundTrip(ctx, op, request)
	if err != nil {
		return w, Unavailable, err
	}
	d := decoder{rest: payload}
	w.result = d.u8()
	d.take(8 + 2) // the instance and the TTL
	w.message = cleanText(string(d.rest))
	switch {
	case d.err != nil || w.result > resultInvalid:
		return w, Unavailable, errMalformed
	case w.result == resultInvalid:
		return w, Unavailable, fmt.Errorf("%w: %s", ErrInvalid, w.message)
	case w.result == resultUnconfirmed:
		return w, Alone, nil
	}
	return w, Current, nil
}

// put sends the latest fields. If a quota refuses their weights, the fallback follows on the same connection,
// so that the lease stays held and does not wait for the other registries.
func (r *Registration) put(ctx context.Context, cn *conn, hold bool) (write, ClusterState, error) {
	for {
		w, state, err := r.putOnce(ctx, cn, hold)
		if !errors.Is(err, ErrLimit) || !r.fallBack(w.fields.Weights, err) {
			return w, state, err
		}
	}
}

// fallBack reports a refusal to the lifecycle, and returns whether there are other weights to send.
func (r *Registration) fallBack(refused lifecycle.Weights, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasRefused := r.life.IsRefused()
	r.life.Refused(refused)
	r.refusal = err
	r.stepLocked()
	if r.life.IsRefused() && !wasRefused {
		r.tasks.Go(func() { r.log.Warn("regfast: the member keeps its previous weight", "error", err) })
	}
	return r.fields.Weights != refused
}

// putOnce sends the latest fields with the next sequence number.
func (r *Registration) putOnce(ctx context.Context, cn *conn, hold bool) (write, ClusterState, error) {
	const holdFlag, weightFlag, unhealthyFlag, holdUnconfirmedFlag, loadFlag = 1, 2, 4, 8, 16
	s := &r.service
	if r.guess != nil {
		r.updateAddr(cn)
	}
	r.mu.Lock()
	r.sequence++
	w := write{fields: r.fields, sequence: r.sequence, sent: time.Now()}
	r.mu.Unlock()

	flags := uint8(holdUnconfirmedFlag)
	if hold {
		flags |= holdFlag
	}
	if w.fields.Load != 0 || w.fields.Disabled != "" {
		flags |= loadFlag
	}
	if w.fields.Weight != lifecycle.Default {
		flags |= weightFlag
	}
	if w.fields.IsUnhealthy {
		flags |= unhealthyFlag
	}
	b := append(le.AppendUint64(r.encodeIdentity(w.fields.addr), w.sequence), flags)
	b = le.AppendUint16(b, uint16(max(w.fields.Weight, 0)))
	b = le.AppendUint16(b, uint16(s.TTL/time.Second))
	b = le.AppendUint16(b, uint16(s.CloseGrace/time.Second))
	b = append(b, make([]byte, 4+4+1+1)...) // the settings of a check by the registry, which is off
	b = appendNames(append(b, uint8(w.fields.Failure)), "", s.Placement, s.HashKey, w.fields.Output)
	if flags&loadFlag != 0 {
		b = append(le.AppendUint16(le.AppendUint64(b, w.fields.Load), uint16(len(w.fields.Disabled))), w.fields.Disabled...)
	}
	return w.send(ctx, cn, opRegister, append(b, w.fields.encodeMeta(s.Meta)...))
}

// encodeMeta adds the library's own pairs to those of the application.
func (f fields) encodeMeta(given map[string]string) (b []byte) {
	meta := map[string]string{}
	maps.Copy(meta, given)
	if f.NextWeight != lifecycle.None {
		meta[nextWeightKey] = strconv.Itoa(f.NextWeight)
	}
	if f.Status != "" {
		meta[exclusiveKey] = f.Status
	}
	if f.Problem != "" {
		meta[problemKey] = f.Problem
	}
	addOptional(meta, slowStartKey, strconv.Itoa(f.SlowStartPercent))
	addOptional(meta, "largest-key-percent", strconv.Itoa(f.LargestKeyPercent))
	addOptional(meta, "rebalancing-state", f.Report.State)
	addOptional(meta, "rebalancing-move", f.Report.Move)
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		b = fmt.Appendf(b, "%s=%s\n", key, meta[key])
	}
	return b
}

// addOptional adds a pair unless it is empty or 0, or the application has used its key or the room for it.
func addOptional(meta map[string]string, key, value string) {
	if _, isUsed := meta[key]; isUsed || value == "" || value == "0" {
		return
	}
	size := len(key) + len(value)
	for k, v := range meta {
		size += len(k) + len(v)
	}
	if len(meta) < maxMetaPairs && size <= maxMetaText {
		meta[key] = value
	}
}

func (r *Registration) encodeIdentity(addr string) []byte {
	return appendNames(le.AppendUint64(appendNames(nil, r.service.Group, r.service.ID), r.instance), addr)
}

// newSearch returns a search that starts with the holder, and reaches all registries within a period.
func (r *Registration) newSearch(period time.Duration) *search[write] {
	return &search[write]{
		client:   r.client,
		previous: r.holder,
		stagger:  min(period/time.Duration(r.client.registries.count()+1), time.Second),
		settle:   writeSettleDelay,
		timeout:  min(max(period, time.Second), maxRenewalInterval),
	}
}

// renew sends the lease whenever that is due or its fields change.
func (r *Registration) renew() {
	hasFields := func() bool { return r.life.Phase() != lifecycle.Reading && r.life.Phase() != lifecycle.Left }
	if r.mu.await(r.ctx, hasFields) != nil {
		return
	}
	if r.service.Rebalance {
		r.inherit()
	}
	expiry := time.AfterFunc(r.service.TTL, func() { r.mu.update(r.checkExpiry) })
	defer expiry.Stop()
	var logged error
	for failures := 0; r.ctx.Err() == nil; {
		r.mu.Lock()
		tried := r.fields
		r.mu.Unlock()
		r.followToken()
		o, isRefusedByAll := r.round()
		var err error
		r.report(func() {
			r.record(o, isRefusedByAll)
			expiry.Reset(time.Until(r.expiry))
			r.tried, err = tried, r.err
		})
		if err != nil && err != ErrClosed && (logged == nil || isRefusal(err) != isRefusal(logged)) {
			r.log.Warn("regfast: the member is not registered", "error", err)
		} else if err == nil && logged != nil {
			r.log.Info("regfast: the member is registered", "registry", o.addr)
		}
		logged = err

		interval := min(r.service.TTL/3, maxRenewalInterval)
		if errors.Is(err, ErrStandby) {
			interval = min(interval, maxStandbyInterval)
		}
		if o.state == Current {
			failures = 0
		} else {
			interval = backoff(failures, 100*time.Millisecond, min(interval, maxRetryInterval))
			failures++
		}
		switch {
		case o.err == nil:
			r.awaitChange(o.value.fields, o.value.sent.Add(interval), o.conn.ctx)
		case errors.Is(o.err, ErrLimit): // a lower weight may fit the quota
			r.awaitChange(tried, time.Now().Add(interval), r.ctx)
		default:
			sleep(r.ctx, interval)
		}
	}
}

// awaitChange returns when the fields differ from old, at the deadline, or when the connection ends.
func (r *Registration) awaitChange(old fields, deadline time.Time, connection context.Context) {
	ctx, cancel := context.WithDeadline(r.ctx, deadline)
	defer cancel()
	defer context.AfterFunc(connection, cancel)()
	_ = r.mu.await(ctx, func() bool { return r.fields != old }) // either way a write is due
}

// followToken moves the held connection to a replaced token, once the registry knows that.
func (r *Registration) followToken() {
	cn, token := r.holder, r.client.credentials.currentToken()
	if !cn.isOpen() || cn.token == token {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, min(r.service.TTL/6, time.Second))
	defer cancel()
	if isRefusal(cn.authenticate(ctx, token)) {
		_ = cn.authenticate(ctx, cn.token) // the next write shows a failure
	}
}

// round renews the lease at the best registry, whose connection becomes the holder.
//
// A registry takes the end of a held connection for a crash, unless a write with a greater sequence
// number has followed. So new connections compete without holding the lease, and can be closed
// freely. The winner then repeats the write, to hold the lease with the greatest number, even if it has
// no majority. The previous holder may never learn that number, so its lease is released first.
func (r *Registration) round() (o outcome[write], isRefusedByAll bool) {
	s := r.newSearch(r.service.TTL / 2)
	s.try = func(ctx context.Context, cn *conn) (write, ClusterState, error) {
		return r.put(ctx, cn, cn == r.holder)
	}
	o = s.run(r.ctx)
	isNew := o.conn != r.holder
	if isNew && r.ctx.Err() != nil { // leave still needs the holder
		o.conn.close()
		o.err = ErrClosed
		return o, false
	}
	if isNew {
		if r.holder.isOpen() {
			ctx, cancel := context.WithTimeout(r.ctx, releaseTimeout)
			_, _, _ = r.put(ctx, r.holder, false) // it only has to precede the close
			cancel()
		}
		r.holder.close()
		r.holder = o.conn
	}
	// Only this goroutine's attempts write the sequence number, and they have ended.
	if o.err == nil && (isNew || o.value.sequence != r.sequence) {
		o = s.attempt(r.ctx, o.target, o.conn)
	}
	return o, s.refusals >= len(r.client.registries.given)
}

// The caller of hasEnded, isStored, checkExpiry and record holds mu.

func (r *Registration) hasEnded() bool { return r.err == ErrClosed || r.err == ErrDeleted }
func (r *Registration) isStored() bool { return r.err == nil || errors.Is(r.err, ErrStandby) }

func (r *Registration) checkExpiry() {
	if r.isStored() && time.Until(r.expiry) <= 0 {
		r.err = ErrLeaseLost
		r.life.Lost()
		r.stepLocked()
		r.mu.broadcast()
	}
}

func (r *Registration) record(o outcome[write], isRefusedByAll bool) {
	w, err, wasStored := o.value, o.failure(), !r.expiry.IsZero()
	switch {
	case r.hasEnded():
	case err == nil && w.result == resultDeleted:
		r.err = ErrDeleted
		r.life.Deleted()
		r.cancel()
	case err == nil:
		r.err, r.stored, r.expiry = nil, w.fields, w.sent.Add(r.service.TTL)
		if w.result == resultSuperseded || w.result == resultConflict {
			r.err = fmt.Errorf("%w: %s", ErrStandby, w.message)
		}
		r.life.Stored(w.fields.Weights, r.err != nil)
	case isRefusal(err) && !wasStored && !isRefusedByAll:
		// A service must not give up because the registry that would accept it is restarting.
		r.err = fmt.Errorf("%w: %v", errNotRegistered, err)
	case isRefusal(err) || errors.Is(err, ErrLimit) || !wasStored:
		r.err = err
	case time.Until(r.expiry) <= 0:
		r.err = fmt.Errorf("%w: %v", ErrLeaseLost, err)
	}
	if !r.isStored() {
		r.life.Lost()
	}
}

// leave implements Close.
func (r *Registration) leave() error {
	c := r.client
	defer c.mu.update(func() { delete(c.registrations, r) })
	r.report(r.life.Close)
	op := uint8(opDeregister)
	if r.outcome() == lifecycle.Crashed {
		op = opDeregisterCrashed // so that the next owners reset the keys at once
	}
	var loss error
	if r.exclusive != nil {
		loss = r.exclusive.close()
	}
	var last error
	r.mu.update(func() {
		if last = r.err; last != ErrDeleted {
			r.err = ErrClosed
		}
	})
	r.cancel()
	r.tasks.Wait()
	defer r.holder.close()
	if w := r.watch.Load(); w != nil {
		defer w.Close()
	}
	if r.sequence == 0 || last == ErrDeleted || r.expiry.IsZero() && isRefusal(last) {
		return loss // no registry has the lease
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.options.Timeout)
	defer cancel()
	s := r.newSearch(c.options.Timeout)
	s.try = func(ctx context.Context, cn *conn) (write, ClusterState, error) {
		return write{}.send(ctx, cn, op, r.encodeIdentity(""))
	}
	o := s.run(ctx)
	o.conn.close()
	return cmp.Or(loss, o.failure())
}
