// SPDX-License-Identifier: MIT

// Regfast-proxy shards an HTTP or WebSocket server that does not use a regfast library. As a router it sends each
// request to the owner of its key, and as a sidecar it is the exclusive member for one server. It runs on Linux.
// docs/reference/regfast-proxy.md describes it.
//
// A request passes these packages of the directory internal:
//
//	visitor --> frontend --> router --> (network) --> frontend --> sidecar --> backend --> server
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/backend"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/process"
	"regfast/cmd/regfast-proxy/internal/router"
	"regfast/cmd/regfast-proxy/internal/sidecar"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/logqueue"
)

const version = "0.7.0"

const usage = `usage: regfast-proxy router -group GROUP -key SOURCE -listen HOST:PORT
       regfast-proxy sidecar -group GROUP -key SOURCE -mode MODE -addr HOST:PORT -port PORT
                             -secret-file FILE -- PROGRAM [ARGUMENT]...

A router sends each request to the owner of its key. A sidecar starts one server,
and hands its keys over when the group changes. Add -help to either command for
its options, or see regfast-proxy(1).
`

func main() {
	logQueue := logqueue.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: replaceAttr}))
	slog.SetDefault(slog.New(logQueue))
	err := run(os.Args[1:])
	logQueue.Flush()
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	// A full pipe must not keep the process from ending.
	time.AfterFunc(logqueue.FlushTimeout, func() { os.Exit(process.StatusOf(err)) })
	fmt.Fprintln(os.Stderr, "regfast-proxy:", err)
	os.Exit(process.StatusOf(err))
}

// replaceAttr applies to the library's lines too. It keeps credentials out of the attribute "key", and removes the stack
// trace that the library adds to the error of a failed Drop.
func replaceAttr(_ []string, attr slog.Attr) slog.Attr {
	if attr.Key == "key" {
		return slog.String(attr.Key, keys.ForLog(attr.Value.String()))
	}
	err, _ := attr.Value.Any().(error)
	if hookErr, ok := errors.AsType[backend.HookError](err); ok {
		return slog.String(attr.Key, hookErr.Error())
	}
	return attr
}

func usageError(err error) error { return process.WithStatus(process.ExitUsage, err) }

func run(args []string) error {
	if len(args) == 0 {
		return usageError(errors.New("expected router or sidecar; see regfast-proxy -help"))
	}
	switch args[0] {
	case "router", "sidecar":
		return runProxy(args[0], args[1:])
	case process.GuardCommand:
		return process.RunGuard()
	case "-help", "--help", "-h", "help":
		_, err := fmt.Print(usage)
		return err
	case "-version", "--version":
		_, err := fmt.Println("regfast-proxy", version)
		return err
	}
	return usageError(fmt.Errorf("unknown command %q; expected router or sidecar", args[0]))
}

// ballastSize returns the bytes of untouched memory that make the garbage collector run less often. With a heap as
// small as a proxy's, it would otherwise run every few hundred requests. A higher GOGC would also multiply the memory
// of many connections.
func ballastSize(isSidecar bool) int64 {
	size := int64(16 << 20)
	if isSidecar {
		// A ballast allows as much garbage as its own size, and each server has a sidecar.
		size /= 2
	}
	// The ballast counts toward GOMEMLIMIT, near which the collector runs all the time.
	memoryLimit := debug.SetMemoryLimit(-1)
	return min(size, memoryLimit/8)
}

func runProxy(command string, args []string) error {
	o, err := parseOptions(command, args)
	if errors.Is(err, flag.ErrHelp) {
		return err
	}
	if err != nil {
		return usageError(fmt.Errorf("%w; see regfast-proxy %s -help", err, command))
	}
	keys.HideInLogs(o.Key.IsCredential())
	defer runtime.KeepAlive(make([]byte, ballastSize(o.isSidecar)))
	client, err := regfast.NewClient(o.registries, &o.client)
	if err != nil {
		return usageError(err)
	}
	defer client.Close()
	watch, err := client.Watch(o.Group)
	if err != nil {
		return usageError(err)
	}
	signals := process.CatchSignals(o.sidecar.StopSignal)
	slog.Info("starting the "+command, "version", version)
	go o.Certificates.Poll(context.Background())
	o.Limits = frontend.FitLimits(o.maxConnections, o.isSidecar)
	metrics := telemetry.NewMetrics()
	metrics.Flag("copy_current", "Whether the copy of the group is current.", func() bool { return watch.State() == regfast.Current })
	metrics.Gauge("certificate_expiry_timestamp_seconds", "Unix time at which the certificate in use expires, or 0.", o.Certificates.Expiry)
	if o.isSidecar {
		return sidecar.Run(&o.sidecar, client, watch, metrics, signals)
	}
	return router.Run(&o.Config, watch, metrics, signals)
}
