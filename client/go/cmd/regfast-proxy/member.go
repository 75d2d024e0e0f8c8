// SPDX-License-Identifier: MIT

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"syscall"
	"time"

	"regfast"
)

const startInterval = 100 * time.Millisecond // between the checks of a server that is starting

var errListedAsFailed = errors.New("the member was listed as failed, so the server's keys may be outdated")

// A member is one registration, for one run of the server.
type member struct {
	*sidecar
	ctx     context.Context // its cause says why the member must end without a handover
	fail    context.CancelCauseFunc
	process *program // nil for a server that the sidecar has not started

	registration *regfast.Registration
	holds        *holds // stays empty in the mode carry
	middleware   http.Handler
	serving      context.Context // ends the requests for held keys, if nobody takes those
	endRequests  context.CancelFunc
}

// run returns when the member has left, and a server that it has started has ended.
func (m *member) run() error {
	m.ctx, m.fail = context.WithCancelCause(context.Background())
	defer m.close()
	if err := m.startProcess(); err != nil {
		return err
	}
	running, cancel := context.WithCancel(m.ctx)
	defer cancel()
	defer context.AfterFunc(m.stop, cancel)()
	if m.awaitServer(running) {
		if err := m.register(); err != nil {
			return exitError{exitUsage, err}
		}
		if err := m.registration.Wait(running); isRefusal(err) {
			return exitError{exitRefused, err}
		}
		m.awaitDeletion(running)
	}
	if m.ctx.Err() != nil {
		return context.Cause(m.ctx)
	}
	if m.registration == nil {
		return m.stopProcess(m.grace)
	}
	if m.stop.Err() == nil {
		return errors.Join(exitError{exitFailure, regfast.ErrDeleted}, m.leave())
	}
	return m.leave()
}

// close kills the server first, so that it cannot save a key that already has its next owner.
func (m *member) close() {
	m.fail(nil)
	if m.process != nil {
		m.process.kill()
	}
	if m.registration != nil {
		_ = m.registration.Close() // run has reported why there was no handover
	}
}

func (m *member) startProcess() (err error) {
	if len(m.program) == 0 {
		return nil
	}
	if probePort(m.ctx, m.serverAddr()) == nil {
		return exitError{exitRefused, fmt.Errorf("-port %d is in use; stop that server, or leave out the program", m.port)}
	}
	maxSilence := m.service.TTL
	if m.mode == modeCarry { // the server may have the only copy
		maxSilence = 0
	}
	if m.process, err = startProgram(m.program, maxSilence); err != nil {
		return err
	}
	go m.followProcess()
	return nil
}

func (m *member) followProcess() {
	for {
		select {
		case number := <-m.signals:
			m.process.signal(number.(syscall.Signal))
		case <-m.ctx.Done():
			return
		case <-m.process.exited:
			if m.ctx.Err() == nil { // otherwise the rest of its process group may be in its grace period
				m.fail(m.explainExit())
			}
			return
		}
	}
}

func (m *member) explainExit() error {
	m.process.kill()
	if m.process.guard.status == exitSilence {
		return errListedAsFailed
	}
	status := m.process.status
	return exitError{max(status, exitFailure), fmt.Errorf("the server has exited with the status %d, without a handover", status)}
}

// followPort notices the death of a server that the sidecar has not started.
func (m *member) followPort() {
	for sleep(m.ctx, m.check.interval) {
		if err := probePort(m.ctx, m.serverAddr()); errors.Is(err, syscall.ECONNREFUSED) {
			m.fail(fmt.Errorf("the server has ended without a handover: %w", err))
		}
	}
}

func (m *member) stopProcess(grace time.Duration) error {
	m.fail(nil) // its exit is expected from now on
	if m.process == nil {
		return nil
	}
	received, _ := errors.AsType[signalError](context.Cause(m.stop))
	return m.process.stop(m.abort, cmp.Or(m.stopSignal, received.Signal, syscall.SIGTERM), grace)
}

// awaitServer reports whether the server has become fit to join before ctx ended.
func (m *member) awaitServer(ctx context.Context) bool {
	for began, pause := time.Now(), startInterval; ; {
		err := m.checkStart(ctx)
		if err == nil {
			return true
		}
		m.setHealth(err)
		if time.Since(began) > m.check.timeout {
			warnRarely("waiting for the server", "reason", err)
			pause = m.check.interval
		}
		if !sleep(ctx, pause) {
			return false
		}
	}
}

// checkStart also requires that the server has no keys. Other members may have served those meanwhile, so they
// can be outdated. They can also be the only copy, which joining would delete.
func (m *member) checkStart(ctx context.Context) error {
	if err := probePort(ctx, m.serverAddr()); err != nil {
		return err
	}
	if err := m.check.once(ctx); err != nil || m.mode == modeDelay {
		return err
	}
	loaded, err := m.hooks.list(ctx)
	if len(loaded) > 0 {
		return fmt.Errorf("the server already has %d keys, which may be outdated; let it unload them, or restart it", len(loaded))
	}
	return err
}

func (m *member) register() (err error) {
	x := &regfast.Exclusive{Secret: m.secrets[0], SecondSecret: m.secrets[1], TLS: m.memberTLS}
	if m.mode == modeCarry {
		x.Pack, x.Install, x.Drop, x.Batches = m.hooks.pack, m.hooks.install, m.hooks.drop, true
	}
	service, began := m.service, time.Now()
	service.Exclusive = x
	if m.registration, err = m.client.Register(service); err != nil {
		return err
	}
	m.holds = newHolds(m.options, m.registration, m.hooks)
	m.middleware = regfast.Middleware(m.registration, keyOf, m.newForwarder(m.registration))
	m.serving, m.endRequests = context.WithCancel(context.Background())
	m.current.Store(m)
	m.reportHealth(nil)
	go m.check.run(m.ctx, m.reportHealth)
	if m.process == nil {
		go m.followPort()
	}
	if m.mode != modeCarry {
		go m.holds.run(m.ctx)
		go m.followListing(began)
	}
	return nil
}

func (m *member) reportHealth(err error) {
	m.setHealth(err)
	m.registration.SetHealth(err)
	if err != nil {
		slog.Warn("the server is unhealthy", "id", m.service.ID, "error", err)
		return
	}
	slog.Info("the server is healthy", "id", m.service.ID)
}

func (m *member) awaitDeletion(ctx context.Context) {
	for changed := m.registration.Changed(); !errors.Is(m.registration.Err(), regfast.ErrDeleted); changed = m.registration.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// followListing ends the member if the registries list it as failed, or have done so while it was cut off.
// A lost lease does not show that, because the registries may all be down.
func (m *member) followListing(began time.Time) {
	var history listingHistory
	for m.ctx.Err() == nil {
		changed, self := m.watch.Changed(), cmp.Or(m.watch.Snapshot(), &regfast.Snapshot{}).Member(m.service.ID)
		// An instance is its start time, so that of a crashed predecessor is earlier.
		isSelf := self != nil && self.Addr == m.registration.Addr() && self.Instance >= uint64(began.UnixMilli())
		hasLeft := errors.Is(m.registration.Err(), regfast.ErrClosed)
		if isSelf && !hasLeft && m.watch.State() > regfast.Stale && history.showsFailure(self) {
			m.fail(errListedAsFailed)
		}
		select {
		case <-changed:
		case <-m.ctx.Done():
		}
	}
}

// A listingHistory follows the entries of one instance in the copies of its group.
type listingHistory struct {
	last  regfast.Member
	since time.Time // the latest, because a restarted registry may guess an earlier one
}

// showsFailure also recognizes a member that has expired and registered again between two copies.
func (h *listingHistory) showsFailure(next *regfast.Member) bool {
	isLater := next.Since.After(h.since)
	isUnchanged := next.State == h.last.State && next.Healthy == h.last.Healthy
	h.last = *next
	if isLater {
		h.since = next.Since
	}
	return next.State == "failed" || isLater && isUnchanged && next.Reason == "registered"
}

// leave hands the keys over, and then stops the server. A loss takes precedence over the server's exit status.
func (m *member) leave() error {
	// Shutdown has no context, because the server must end before a member that gives up.
	left := make(chan error, 1)
	go func() { left <- m.registration.Shutdown(context.Background()) }()
	err := m.awaitHandover(left)
	if m.ctx.Err() != nil {
		return context.Cause(m.ctx)
	}
	if err != nil {
		return errors.Join(exitError{exitFailure, err}, m.stopProcess(min(m.grace, m.service.HandoverTimeout/2)))
	}
	if err := cmp.Or(<-left, m.checkRemainingState()); err != nil {
		return errors.Join(exitError{exitFailure, err}, m.stopProcess(m.grace))
	}
	slog.Info("the member has left")
	return m.stopProcess(m.grace)
}

// awaitHandover waits until Shutdown has a result and the server has unloaded all keys, which the last member
// of a group does only afterwards.
//
// Shutdown gives up after three handover timeouts without progress, and other members then open the keys. So the
// server gets a last chance to unload them after one and a half, and must stop after two.
func (m *member) awaitHandover(left chan error) error {
	began, limit := time.Now(), m.service.HandoverTimeout
	for sleep(m.ctx, pollInterval) {
		hasLeft, keys := len(left) > 0, m.holds.status()
		stalled := min(time.Since(began), time.Since(keys.progressAt))
		switch {
		case hasLeft && keys.held == 0:
			return nil
		case m.abort.Err() != nil:
			return errors.New("a second signal has aborted the handover")
		case keys.held > 0 && stalled > 2*limit:
			return fmt.Errorf("the server has not unloaded %d keys, so their last changes may be lost; see its log", keys.held)
		case stalled > limit+limit/2:
			m.endRequests()
		}
	}
	return context.Cause(m.ctx)
}

// checkRemainingState reports the state that ends with the last member, which Shutdown does not count as lost.
func (m *member) checkRemainingState() error {
	isSuccessor := func(other *regfast.Member) bool { return other.InRing && other.Addr != m.registration.Addr() }
	if m.mode != modeCarry || slices.ContainsFunc(cmp.Or(m.watch.Snapshot(), &regfast.Snapshot{}).Members, isSuccessor) {
		return nil
	}
	remaining, err := m.hooks.list(m.abort)
	if len(remaining) > 0 {
		return fmt.Errorf("no member has taken the state of %d keys; start another member before you stop the last one", len(remaining))
	}
	return err
}
