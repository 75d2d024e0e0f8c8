// SPDX-License-Identifier: MIT

// Package regfasttest starts a real registry for the tests of a service.
package regfasttest

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const startTimeout = time.Minute

var startedLine = regexp.MustCompile(` started .* port=(\d+) `)

// A Registry is a process of the program registry.
type Registry struct {
	// Addr is its HOST:PORT, for regfast.NewClient.
	Addr string

	process *os.Process
	exited  chan struct{}
}

// StartRegistry starts a registry that allows leases, on free ports of 127.0.0.1, and returns when it serves.
// It is stopped after the test, and its log is shown if the test has failed. A failure to start ends the test.
//
// The program is $REGFAST_TEST_REGISTRY, or else "registry" in $PATH. It ignores this host's configuration, and
// gets args as further options. Those must not change its addresses, or the level or the format of its log.
func StartRegistry(t testing.TB, args ...string) *Registry {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "registry.log"))
	if err != nil {
		t.Fatalf("regfasttest: cannot create the registry's log: %v", err)
	}
	defer log.Close()
	cmd := command(args)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatalf("regfasttest: %v; install regfast, or set REGFAST_TEST_REGISTRY to the path of its program registry", err)
	}
	r := &Registry{process: cmd.Process, exited: make(chan struct{})}
	go func() {
		// The registry's log has the reason for its exit.
		_ = cmd.Wait()
		close(r.exited)
	}()
	t.Cleanup(func() {
		r.Stop()
		if t.Failed() {
			fmt.Fprintf(t.Output(), "The log of the registry:\n%s", readLog(log.Name()))
		}
	})
	r.Addr, err = r.awaitAddr(log.Name())
	if err != nil {
		t.Fatalf("regfasttest: %s: %v", cmd, err)
	}
	return r
}

// Stop kills the registry, as for a test of an outage, and waits for its end. Further calls do nothing.
func (r *Registry) Stop() {
	// Kill fails only for a process that has ended.
	_ = r.process.Kill()
	<-r.exited
}

// command passes the defaults in the environment, so that args can override them.
func command(args []string) *exec.Cmd {
	cmd := exec.Command(cmp.Or(os.Getenv("REGFAST_TEST_REGISTRY"), "registry"), args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "REGFAST_") })
	cmd.Env = append(cmd.Env, "REGFAST_CONFIG=none", "REGFAST_ALLOW_LEASES=true", "REGFAST_WORKERS=1",
		"REGFAST_ADDR=127.0.0.1:0", "REGFAST_BIND=127.0.0.1:0")
	endWithParent(cmd)
	return cmd
}

// awaitAddr waits until the registry has logged its port, and returns its address.
func (r *Registry) awaitAddr(logPath string) (string, error) {
	timeout := time.After(startTimeout)
	for {
		if found := startedLine.FindSubmatch(readLog(logPath)); found != nil {
			return "127.0.0.1:" + string(found[1]), nil
		}
		select {
		case <-r.exited:
			return "", fmt.Errorf("the registry has exited: %s", bytes.TrimSpace(readLog(logPath)))
		case <-timeout:
			return "", fmt.Errorf("the registry has not logged its start within %v; see its log", startTimeout)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func readLog(path string) []byte {
	text, err := os.ReadFile(path)
	if err != nil {
		return []byte(err.Error())
	}
	return text
}
