// SPDX-License-Identifier: MIT

//go:build linux

// Package registrytest starts real registries for the tests of the Go modules.
package registrytest

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"regfast"
)

// Timeout limits each wait. It is long, because the host may be very busy.
const Timeout = time.Minute

// Secret is the handover secret of the tests' groups.
const Secret = "a secret of the tests"

// Path returns the path of a file in the source tree.
func Path(name string) string {
	_, file, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(file), "../../../..", name)
}

// Command prepares a program of the build in $RF_BUILD_DIR, by default build/release.
// If the program has not been built, it ends the tests.
func Command(program string, args ...string) *exec.Cmd {
	build := cmp.Or(os.Getenv("RF_BUILD_DIR"), Path("build/release"))
	path := filepath.Join(build, "bin", program)
	if _, err := os.Stat(path); err != nil {
		fmt.Fprintf(os.Stderr, "These tests need %s. Run %s first, which builds it.\n", path, Path("tools/test"))
		os.Exit(1)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "REGFAST_CONFIG=none")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// UseBuild makes regfasttest start the registry of the build.
func UseBuild() { Check(os.Setenv("REGFAST_TEST_REGISTRY", Command("registry").Path)) }

// NewIP returns a loopback address that no other test uses, so that fixed ports are free there.
func NewIP() string { return fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), 1+rand.N(254), 1+rand.N(254)) }

// Must returns the value, and panics after an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Check panics after an error.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Until waits for a condition. tests/harness/go.py takes its message for a missed time limit, and
// any other message of a test for a final failure. So logs go to t.Output.
func Until(t testing.TB, what string, isDone func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Timeout); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

// A Cluster has registries that end with the test.
type Cluster struct {
	Addrs  []string
	Gossip []string
	Dir    string
	// Options configures the clients that are created afterwards.
	Options regfast.Options

	t         testing.TB
	args      []string
	processes []*exec.Cmd
}

// Start starts registries that allow leases by default, and waits until all are current.
func Start(t testing.TB, count int, args ...string) *Cluster {
	if !slices.Contains(args, "-allow-leases=false") {
		args = append(args, "-allow-leases")
	}
	return newCluster(t).start(count, args...)
}

// StartSecure is like Start, with TLS and the token "root".
func StartSecure(t testing.TB, count int) *Cluster {
	c := newCluster(t)
	c.Secure("init", "-hosts", "127.0.0.1")
	c.Secure("token", "root", "read:*", "register:*")
	c.Options.CAFile = c.Dir + "/ca.pem"
	c.Options.TokenFile = c.Dir + "/root.token"
	return c.start(count, "-secure-dir", c.Dir+"/registry")
}

func newCluster(t testing.TB) *Cluster {
	c := &Cluster{t: t, Dir: t.TempDir() + "/secure"}
	c.Options.Timeout = 15 * time.Second
	c.Options.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	return c
}

func (c *Cluster) start(count int, args ...string) *Cluster {
	c.args = args
	c.processes = make([]*exec.Cmd, count)
	ip := NewIP()
	for i := range count {
		c.Addrs = append(c.Addrs, fmt.Sprintf("%s:%d", ip, 19800+i))
		c.Gossip = append(c.Gossip, fmt.Sprintf("%s:%d", ip, 17370+i))
	}
	for i := range count {
		c.Launch(i)
	}
	c.AwaitCurrent()
	return c
}

// Launch starts a registry that is not running, with any further arguments.
func (c *Cluster) Launch(i int, args ...string) {
	cmd := Command("registry", slices.Concat(c.args, args)...)
	cmd.Args = append(cmd.Args, "-id", fmt.Sprint("registry-", i), "-addr", c.Addrs[i], "-bind", c.Gossip[i])
	if len(c.Addrs) > 1 {
		cmd.Args = append(cmd.Args, "-registries", strings.Join(c.Gossip, ","))
	}
	var log strings.Builder
	cmd.Stderr = &log
	Check(cmd.Start())
	c.processes[i] = cmd
	c.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if c.t.Failed() {
			fmt.Fprintf(c.t.Output(), "registry %d:\n%s", i, &log)
		}
	})
}

// AwaitCurrent waits until each registry is current, and lists all of them.
func (c *Cluster) AwaitCurrent() {
	options := c.Options
	options.NoDiscovery = true
	for _, addr := range c.Addrs {
		client := Must(regfast.NewClient(addr, &options))
		defer client.Close()
		Until(c.t, addr+" is current", func() bool {
			owners, _ := client.Owners(c.t.Context(), "registry-group", "", regfast.MaxOwners)
			return len(owners) == len(c.Addrs) && owners[0].State == regfast.Current
		})
	}
}

// Signal sends a signal to a registry. After SIGTERM and SIGKILL it waits for its end.
func (c *Cluster) Signal(i int, signal syscall.Signal) {
	Check(c.processes[i].Process.Signal(signal))
	switch signal {
	case syscall.SIGTERM, syscall.SIGKILL:
		c.processes[i].Wait()
	case syscall.SIGSTOP:
		Must(syscall.Wait4(c.processes[i].Process.Pid, nil, syscall.WUNTRACED, nil))
	}
}

// Secure runs "regfast secure". Running registries need SIGHUP afterwards.
func (c *Cluster) Secure(operation string, args ...string) {
	output, err := Command("regfast", append([]string{"secure", operation, c.Dir}, args...)...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%v: %s", err, output)
	}
}

// Client returns a client of some addresses, by default all. It is closed after the test.
func (c *Cluster) Client(addrs ...string) *regfast.Client {
	if addrs == nil {
		addrs = c.Addrs
	}
	client := Must(regfast.NewClient(strings.Join(addrs, ","), &c.Options))
	c.t.Cleanup(func() { client.Close() })
	return client
}

// AwaitRing waits until exactly these members, sorted by id, are in the ring of a watch.
func AwaitRing(t testing.TB, w *regfast.Watch, ids ...string) {
	t.Helper()
	Until(t, fmt.Sprint("the ring has ", ids), func() bool {
		s := w.Snapshot()
		if s == nil {
			return false
		}
		var found []string
		for _, m := range s.Members {
			if m.InRing {
				found = append(found, m.ID)
			}
		}
		return slices.Equal(found, ids)
	})
}
