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
	// maxRenewalInterval lets a member notice a silent registry soon, whatever its TTL.
	maxRenewalInterval = 5 * time.Second
	maxStandbyInterval = time.Second
	maxRetryInterval   = 2 * time.Second
	releaseTimeout     = 100 * time.Millisecond

	// writeSettleDelay covers connecting to a distant registry, and its 500 ms of waiting for a majority.
	writeSettleDelay = 1500 * time.Millisecond
)

// These are the flags of a REGISTER request.
const (
	registerHold = 1 << iota
	registerWeight
	registerUnhealthy
	registerHoldUnconfirmed
	registerLoad
)

// These are the results in a reply to REGISTER or DEREGISTER.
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
	sentAt   time.Time
	result   uint8
	message  string
}

// send makes the request, and returns the write with its result. For the ranking of a search, a final result
// counts as Current, and one that other registries should get too counts as Alone.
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
	// The instance and the TTL are not needed.
	d.take(8 + 2)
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
		if !errors.Is(err, ErrLimit) {
			return w, state, err
		}
		hasFallback := r.fallBack(w.fields.Weights, err)
		if !hasFallback {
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
	r.weightErr = err
	r.stepLocked()
	if r.life.IsRefused() && !wasRefused {
		r.log.Warn("regfast: the member keeps its previous weight", "error", err)
	}
	return r.fields.Weights != refused
}

// putOnce sends the latest fields with the next sequence number.
func (r *Registration) putOnce(ctx context.Context, cn *conn, hold bool) (write, ClusterState, error) {
	if r.addrDetector != nil {
		r.updateAddr(cn)
	}
	r.mu.Lock()
	r.sequence++
	w := write{fields: r.fields, sequence: r.sequence, sentAt: time.Now()}
	r.mu.Unlock()
	return w.send(ctx, cn, opRegister, r.encodeRegister(w, hold))
}

func (f fields) registerFlags(hold bool) uint8 {
	flags := uint8(registerHoldUnconfirmed)
	if hold {
		flags |= registerHold
	}
	if f.Load != 0 || f.Disabled != "" {
		flags |= registerLoad
	}
	if f.Weight != lifecycle.Default {
		flags |= registerWeight
	}
	if f.IsUnhealthy {
		flags |= registerUnhealthy
	}
	return flags
}

// encodeRegister returns the payload of a REGISTER request. With hold, the registry takes the end of the
// connection for a crash of the member.
func (r *Registration) encodeRegister(w write, hold bool) []byte {
	s := &r.service
	flags := w.fields.registerFlags(hold)
	b := r.encodeIdentity(w.fields.addr)
	b = le.AppendUint64(b, w.sequence)
	b = append(b, flags)
	b = le.AppendUint16(b, uint16(max(w.fields.Weight, 0)))
	b = le.AppendUint16(b, uint16(s.TTL/time.Second))
	b = le.AppendUint16(b, uint16(s.CloseGrace/time.Second))
	// The registry makes no health check of its own, so the settings for one are zero.
	b = append(b, make([]byte, 4+4+1+1)...)
	b = append(b, uint8(w.fields.Failure))
	b = appendNames(b, "", s.Placement, s.HashKey, w.fields.Output)
	if flags&registerLoad != 0 {
		b = le.AppendUint64(b, w.fields.Load)
		b = le.AppendUint16(b, uint16(len(w.fields.Disabled)))
		b = append(b, w.fields.Disabled...)
	}
	return append(b, w.fields.encodeMeta(s.Meta)...)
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

// encodeIdentity returns the fields with which REGISTER and DEREGISTER begin.
func (r *Registration) encodeIdentity(addr string) []byte {
	b := appendNames(nil, r.service.Group, r.service.ID)
	b = le.AppendUint64(b, r.instance)
	return appendNames(b, addr)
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
		r.inheritDisabledPoints()
	}
	expiry := time.AfterFunc(r.service.TTL, func() { r.mu.update(r.checkExpiry) })
	defer expiry.Stop()
	var previousErr error
	for failures := 0; r.ctx.Err() == nil; {
		r.mu.Lock()
		tried := r.fields
		r.mu.Unlock()
		r.refreshToken()
		o, isRefusedByAll := r.renewOnce()
		var err error
		r.report(func() {
			r.record(o, isRefusedByAll)
			expiry.Reset(time.Until(r.leaseExpiry))
			r.attemptedFields = tried
			err = r.err
		})
		r.logLeaseChange(previousErr, err, o.addr)
		previousErr = err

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
			r.awaitChange(o.value.fields, o.value.sentAt.Add(interval), o.conn.ctx)
		case errors.Is(o.err, ErrLimit):
			// A lower weight may fit the quota, so a change is sent at once.
			r.awaitChange(tried, time.Now().Add(interval), r.ctx)
		default:
			sleep(r.ctx, interval)
		}
	}
}

// logLeaseChange logs when renewals begin to fail, fail in another way, or succeed again.
func (r *Registration) logLeaseChange(previousErr, err error, registry string) {
	if err == nil {
		if previousErr != nil {
			r.log.Info("regfast: the member is registered", "registry", registry)
		}
		return
	}
	isNewFailure := previousErr == nil || isRefusal(err) != isRefusal(previousErr)
	if isNewFailure && err != ErrClosed {
		r.log.Warn("regfast: the member is not registered", "error", err)
	}
}

// awaitChange returns when the fields differ from old, at the deadline, or when the connection ends.
func (r *Registration) awaitChange(old fields, deadline time.Time, connection context.Context) {
	ctx, cancel := context.WithDeadline(r.ctx, deadline)
	defer cancel()
	stop := context.AfterFunc(connection, cancel)
	defer stop()
	// A write is due however the wait ends.
	_ = r.mu.await(ctx, func() bool { return r.fields != old })
}

// refreshToken authenticates the holder again after the token has been replaced. The holder keeps the previous
// token while its registry refuses the new one.
func (r *Registration) refreshToken() {
	cn := r.holder
	token := r.client.credentials.currentToken()
	if !cn.isOpen() {
		return
	}
	if cn.acceptedToken == token {
		r.client.credentials.setRefusedToken("")
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, min(r.service.TTL/6, time.Second))
	defer cancel()
	if err := cn.authenticate(ctx, token); err == nil {
		r.client.credentials.setRefusedToken("")
	} else if isRefusal(err) {
		r.client.credentials.setRefusedToken(token)
		// If the previous token is refused too, the next write reports that.
		_ = cn.authenticate(ctx, cn.acceptedToken)
	}
}

// renewOnce renews the lease at the best registry, whose connection becomes the holder.
//
// A registry takes the end of a held connection for a crash, unless a write with a greater sequence
// number has followed. So new connections compete without holding the lease, and can be closed
// freely. The winner then repeats the write, to hold the lease with the greatest number, even if it has
// no majority. The previous holder may never learn that number, so its lease is released first.
func (r *Registration) renewOnce() (o outcome[write], isRefusedByAll bool) {
	s := r.newSearch(r.service.TTL / 2)
	s.try = func(ctx context.Context, cn *conn) (write, ClusterState, error) {
		return r.put(ctx, cn, cn == r.holder)
	}
	o = s.run(r.ctx)
	isNew := o.conn != r.holder
	if isNew && r.ctx.Err() != nil {
		// The holder stays open, because leave still needs it.
		o.conn.close()
		o.err = ErrClosed
		return o, false
	}
	if isNew {
		r.releaseHolder()
		r.holder = o.conn
	}
	// Only this goroutine's attempts write the sequence number, and they have ended.
	holdsLatestWrite := !isNew && o.value.sequence == r.sequence
	if o.err == nil && !holdsLatestWrite {
		o = s.attempt(r.ctx, o.target, o.conn)
	}
	return o, s.refusals >= len(r.client.registries.given)
}

// releaseHolder closes the connection that holds the lease, in a way that its registry does not take for a crash.
func (r *Registration) releaseHolder() {
	if r.holder.isOpen() {
		ctx, cancel := context.WithTimeout(r.ctx, releaseTimeout)
		// The reply does not matter, because the request only has to precede the close.
		_, _, _ = r.put(ctx, r.holder, false)
		cancel()
	}
	r.holder.close()
}

// hasEnded reports whether the registration was closed or deleted. The caller holds mu.
func (r *Registration) hasEnded() bool { return r.err == ErrClosed || r.err == ErrDeleted }

// isStored reports whether a registry has the lease, possibly as a standby. The caller holds mu.
func (r *Registration) isStored() bool { return r.err == nil || errors.Is(r.err, ErrStandby) }

// checkExpiry marks the lease as lost if it was not renewed within its TTL. The caller holds mu.
func (r *Registration) checkExpiry() {
	if r.isStored() && time.Until(r.leaseExpiry) <= 0 {
		r.err = ErrLeaseLost
		r.life.Lost()
		r.stepLocked()
		r.mu.broadcast()
	}
}

// record applies the outcome of a renewal to the state of the lease. The caller holds mu.
func (r *Registration) record(o outcome[write], isRefusedByAll bool) {
	if !r.hasEnded() {
		if err := o.failure(); err != nil {
			r.recordFailure(err, isRefusedByAll)
		} else {
			r.recordReply(o.value)
		}
	}
	if !r.isStored() {
		r.life.Lost()
	}
}

func (r *Registration) recordReply(w write) {
	if w.result == resultDeleted {
		r.err = ErrDeleted
		r.life.Deleted()
		r.cancel()
		return
	}
	r.err = nil
	r.storedFields = w.fields
	r.leaseExpiry = w.sentAt.Add(r.service.TTL)
	isStandby := w.result == resultSuperseded || w.result == resultConflict
	if isStandby {
		r.err = fmt.Errorf("%w: %s", ErrStandby, w.message)
	}
	r.life.Stored(w.fields.Weights, isStandby)
}

// recordFailure sets the lease's error. An outage of the registries sets none until the lease has expired.
func (r *Registration) recordFailure(err error, isRefusedByAll bool) {
	wasStored := !r.leaseExpiry.IsZero()
	switch {
	case isRefusal(err) && !wasStored && !isRefusedByAll:
		// A service must not give up because the registry that would accept it is restarting.
		r.err = fmt.Errorf("%w: %v", errNotRegistered, err)
	case isRefusal(err) || errors.Is(err, ErrLimit) || !wasStored:
		r.err = err
	case time.Until(r.leaseExpiry) <= 0:
		r.err = fmt.Errorf("%w: %v", ErrLeaseLost, err)
	}
}

// leave implements Close.
func (r *Registration) leave() error {
	c := r.client
	defer c.mu.update(func() { delete(c.registrations, r) })
	defer openRegistrations.Delete(r)
	r.report(r.life.Close)
	op := uint8(opDeregister)
	if r.outcome() == lifecycle.Crashed {
		// After a crash, the next owners reset the keys at once.
		op = opDeregisterCrashed
	}
	var loss error
	if r.exclusive != nil {
		loss = r.exclusive.close()
	}
	var lastErr error
	r.mu.update(func() {
		lastErr = r.err
		if lastErr != ErrDeleted {
			r.err = ErrClosed
		}
	})
	r.cancel()
	r.tasks.Wait()
	defer r.holder.close()
	if w := r.watch.Load(); w != nil {
		defer w.Close()
	}
	wasNeverAccepted := r.leaseExpiry.IsZero() && isRefusal(lastErr)
	if r.sequence == 0 || lastErr == ErrDeleted || wasNeverAccepted {
		// No registry has the lease.
		return loss
	}
	err := r.deregister(op)
	return cmp.Or(loss, err)
}

// deregister ends the lease at the best registry. op is opDeregister or opDeregisterCrashed.
func (r *Registration) deregister(op uint8) error {
	c := r.client
	ctx, cancel := context.WithTimeout(c.ctx, c.options.Timeout)
	defer cancel()
	s := r.newSearch(c.options.Timeout)
	s.try = func(ctx context.Context, cn *conn) (write, ClusterState, error) {
		return write{}.send(ctx, cn, op, r.encodeIdentity(""))
	}
	o := s.run(ctx)
	o.conn.close()
	return o.failure()
}
