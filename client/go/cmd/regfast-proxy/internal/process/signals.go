// SPDX-License-Identifier: MIT

// Package process has the proxy's signals and exit statuses, and supervises the programs that a sidecar starts.
package process

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// The exit statuses are those of regfast run.
const (
	ExitFailure       = 1
	ExitUsage         = 2
	ExitRefused       = 125
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalBase    = 128
)

// ForwardedSignals are passed on to a sidecar's server.
var ForwardedSignals = []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGPWR}

type exitError struct {
	status int
	error
}

// WithStatus gives an error an exit status.
func WithStatus(status int, err error) error { return exitError{status, err} }

// StatusOf returns the first exit status in the tree of an error, or ExitFailure.
func StatusOf(err error) int {
	if exit, ok := errors.AsType[exitError](err); ok {
		return exit.status
	}
	return ExitFailure
}

// Signals has the requests to end this process.
type Signals struct {
	// Stop ends with the first signal, and Abort with the second.
	Stop, Abort context.Context
}

type signalError struct{ syscall.Signal }

func (e signalError) Error() string { return "signal: " + e.String() }

// Received returns the signal that has ended Stop, or 0.
func (s Signals) Received() syscall.Signal {
	cause, _ := errors.AsType[signalError](context.Cause(s.Stop))
	return cause.Signal
}

// CatchSignals handles SIGTERM, SIGINT, and an extra signal unless that is 0.
func CatchSignals(extra syscall.Signal) Signals {
	// A closed log must not end the process. Children would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	received := make(chan os.Signal, 2)
	signal.Notify(received, syscall.SIGTERM, syscall.SIGINT)
	if extra != 0 {
		signal.Notify(received, extra)
	}
	stop, cancelStop := context.WithCancelCause(context.Background())
	abort, cancelAbort := context.WithCancelCause(context.Background())
	go func() {
		first := <-received
		slog.Info("stopping", "signal", first)
		cancelStop(signalError{first.(syscall.Signal)})
		// Wrappers often deliver one signal twice, which must not abort a handover.
		for began := time.Now(); time.Since(began) < time.Second; {
			<-received
		}
		cancelAbort(errors.New("a second signal has arrived"))
	}()
	return Signals{Stop: stop, Abort: abort}
}
