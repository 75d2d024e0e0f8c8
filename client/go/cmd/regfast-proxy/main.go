// SPDX-License-Identifier: MIT

// Regfast-proxy shards an HTTP or WebSocket server that does not use a regfast library. As a sidecar it is the
// exclusive member for one server, and as a router it sends each request to the owner of its key. It runs on Linux.
//
// docs/reference/regfast-proxy.md describes it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"regfast"
)

var version = "unreleased" // is set by tools/release

const usage = `usage: regfast-proxy router -group GROUP -key SOURCE -listen HOST:PORT
       regfast-proxy sidecar -group GROUP -key SOURCE -addr HOST:PORT -port PORT [-- PROGRAM [ARGUMENT]...]

A router sends each request to the owner of its key. A sidecar stands before one
server, and hands its keys over when the group changes. Add -help to either
command for its options, or see regfast-proxy(1).
`

// The exit statuses are those of regfast run.
const (
	exitFailure       = 1
	exitUsage         = 2
	exitRefused       = 125
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalBase    = 128
)

// An exitError has an exit status of its own.
type exitError struct {
	status int
	error
}

func main() {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	err := run(os.Args[1:])
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	fmt.Fprintln(os.Stderr, "regfast-proxy:", err)
	if exit, ok := errors.AsType[exitError](err); ok {
		os.Exit(exit.status)
	}
	os.Exit(exitFailure)
}

func run(args []string) error {
	if len(args) == 0 {
		return exitError{exitUsage, errors.New("expected router or sidecar; see regfast-proxy -help")}
	}
	switch args[0] {
	case "router", "sidecar":
		return runProxy(args[0], args[1:])
	case guardCommand:
		return runGuard()
	case "-help", "--help", "-h", "help":
		_, err := fmt.Print(usage)
		return err
	case "-version", "--version":
		_, err := fmt.Println("regfast-proxy", version)
		return err
	}
	return exitError{exitUsage, fmt.Errorf("unknown command %q; expected router or sidecar", args[0])}
}

func runProxy(command string, args []string) error {
	o, err := parseOptions(command, args)
	if errors.Is(err, flag.ErrHelp) {
		return err
	}
	if err != nil {
		return exitError{exitUsage, fmt.Errorf("%w; see regfast-proxy %s -help", err, command)}
	}
	client, err := regfast.NewClient(o.registries, &o.client)
	if err != nil {
		return exitError{exitUsage, err}
	}
	defer client.Close()
	watch, err := client.Watch(o.service.Group)
	if err != nil {
		return exitError{exitUsage, err}
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed log must not end the process
	stop, abort := awaitSignals(o.stopSignal)
	if command == "router" {
		return runRouter(stop, abort, o, watch)
	}
	return runSidecar(stop, abort, o, client, watch)
}

// A signalError is the cause of a context that a signal has ended.
type signalError struct{ syscall.Signal }

func (e signalError) Error() string { return "signal: " + e.String() }

// awaitSignals returns a context that ends with the first request to stop, and one that ends with the second.
func awaitSignals(extra syscall.Signal) (stop, abort context.Context) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	if extra != 0 {
		signal.Notify(signals, extra)
	}
	stop, cancelStop := context.WithCancelCause(context.Background())
	abort, cancelAbort := context.WithCancel(context.Background())
	go func() {
		first := <-signals
		slog.Info("stopping", "signal", first)
		cancelStop(signalError{first.(syscall.Signal)})
		// Wrappers often deliver one signal twice, which must not abort a handover.
		for began := time.Now(); time.Since(began) < time.Second; {
			<-signals
		}
		cancelAbort()
	}()
	return stop, abort
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-ctx.Done():
		return false
	}
}

// isRefusal reports whether the registries will not accept this process without a change of its configuration.
func isRefusal(err error) bool {
	return errors.Is(err, regfast.ErrUnauthenticated) || errors.Is(err, regfast.ErrDenied) ||
		errors.Is(err, regfast.ErrTLS) || errors.Is(err, regfast.ErrInvalid)
}
