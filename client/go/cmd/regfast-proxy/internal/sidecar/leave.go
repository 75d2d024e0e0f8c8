// SPDX-License-Identifier: MIT

package sidecar

// This file stops a member. Other members open the keys that it has not handed over as soon as it deregisters.
// So it deregisters only when its server has finished with all keys, or has ended. The exception is a successor
// with the same id, which replaces the member in the list, and then waits for only one handover timeout of silence.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/wait"
)

// finalLists is the number of connections on which the server must show an empty list. If the server has
// several processes with keys of their own, one of those connections is likely to show that.
const finalLists = 8

var errAborted = errors.New("a second signal has aborted the handover")

// leave hands the keys over, and then stops the server. A loss takes precedence over the server's exit status.
func (m *member) leave() error {
	ctx, cancel := m.until(m.signals.Abort)
	defer cancel()
	handoverErr := m.registration.HandOver(ctx)
	err := errors.Join(m.awaitAdmissions(ctx), handoverErr)
	grace := m.graceAfterFailure()
	if err == nil {
		grace = m.Grace
		err = m.deregister(ctx)
	}
	if m.ctx.Err() != nil {
		return context.Cause(m.ctx)
	}
	if ctx.Err() != nil {
		return errAborted
	}
	if err == nil {
		slog.Info("the member has left")
		m.Shutdown(ctx, m.httpServer)
	}
	if err := errors.Join(err, m.checkRemainingState()); err != nil {
		return errors.Join(process.WithStatus(process.ExitFailure, err), m.stopServer(grace))
	}
	return m.stopServer(grace)
}

// graceAfterFailure ends the server before a successor opens the keys that it still has.
func (m *member) graceAfterFailure() time.Duration {
	if m.hasSuccessor() {
		return 0
	}
	return min(m.Grace, m.Service.HandoverTimeout/2)
}

func (m *member) hasSuccessor() bool {
	snapshot := m.watch.Snapshot()
	if snapshot == nil {
		return false
	}
	listed := snapshot.Member(m.Service.ID)
	return listed != nil && listed.Addr != m.registration.Addr()
}

// stopLimit is the least time that a request, a loaded key or a hook gets before a stop gives up on it.
func (m *member) stopLimit() time.Duration { return 2 * m.Service.HandoverTimeout }

// awaitAdmissions waits until the server has finished with the keys that nobody has taken. The last member of
// a group has stopped its keys only now.
func (m *member) awaitAdmissions(ctx context.Context) error {
	// lastAloneAt stays zero if the successor has been waiting since before the end of the handover.
	var lastAloneAt time.Time
	wait.Until(ctx, func() bool {
		if !m.hasSuccessor() {
			lastAloneAt = time.Now()
		}
		status := m.admissions.status(m.stopLimit())
		return len(status.overdueKeys) == status.count || time.Since(lastAloneAt) > m.Service.HandoverTimeout/2
	})
	remaining := m.admissions.status(0).overdueKeys
	if len(remaining) == 0 {
		return nil
	}
	return fmt.Errorf("the server has not unloaded %v, or has not answered their requests; their last changes may be lost",
		nameKeys(remaining))
}

// deregister also waits until the server has deleted the keys that have moved.
func (m *member) deregister(ctx context.Context) error {
	result := make(chan error, 1)
	go func() { result <- m.registration.Shutdown(ctx) }()
	for {
		select {
		case err := <-result:
			if err != nil {
				return fmt.Errorf("the handover has ended, but no registry has confirmed that the member has left: %w", err)
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait.PollInterval):
		}
		if key, isOverdue := m.hooks.OverdueKey(m.stopLimit()); isOverdue {
			return fmt.Errorf("the server has not answered a hook for the key %q; see its log", shorten(key))
		}
	}
}

// checkRemainingState reports all carried state that ends with the server. The library knows nothing of the state
// of a group's last member, or of keys that the server has stored under another name or in another process.
func (m *member) checkRemainingState() error {
	if m.Mode != ModeCarry {
		return nil
	}
	for range finalLists {
		m.hooks.Reconnect()
		var remaining keyNames
		if err := m.hooks.List(remaining.add); err != nil {
			return fmt.Errorf("cannot confirm that the server has no state left: %w", err)
		}
		if remaining.count > 0 {
			return fmt.Errorf("no member has taken the state of %v; start another member before you stop the last one, "+
				"and check that the server keeps each request's state under its key, in one process", remaining)
		}
	}
	return nil
}

func (m *member) stopServer(grace time.Duration) error {
	// The server's exit is expected from now on.
	m.end(nil)
	return m.server.Stop(m.signals.Abort, cmp.Or(m.StopSignal, m.signals.Received(), syscall.SIGTERM), grace)
}
