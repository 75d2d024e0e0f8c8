// SPDX-License-Identifier: MIT

package process

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"regfast/cmd/regfast-proxy/internal/wait"
)

// A child leads a process group of its own.
type child struct {
	pid    int
	exited chan struct{}
	// status is the one that a shell would report. It is valid once exited is closed.
	status int
}

// One goroutine waits for all children, because the sidecar also adopts the orphans of its server.
var children struct {
	sync.Mutex
	byPID map[int]*child
}

// startChild starts a command, which gets the deathSignal if this process ends, unless that is 0.
func startChild(cmd *exec.Cmd, deathSignal syscall.Signal) (*child, error) {
	children.Lock()
	defer children.Unlock()
	if children.byPID == nil {
		children.byPID = map[int]*child{}
		startReaper()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: deathSignal}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &child{pid: cmd.Process.Pid, exited: make(chan struct{})}
	children.byPID[c.pid] = c
	return c, cmd.Process.Release()
}

func startReaper() {
	// If this call fails, init adopts the orphans.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	go func() {
		for range exits {
			reap()
		}
	}()
}

func reap() {
	children.Lock()
	defer children.Unlock()
	for {
		var status syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid <= 0 {
			return
		}
		c := children.byPID[pid]
		if c == nil {
			continue
		}
		c.status = status.ExitStatus()
		if status.Signaled() {
			c.status = exitSignalBase + int(status.Signal())
		}
		delete(children.byPID, pid)
		close(c.exited)
	}
}

// Exited is closed when the first process of the group has ended.
func (c *child) Exited() <-chan struct{} { return c.exited }

// Signal sends a signal to the first process of the group, if that is still running.
func (c *child) Signal(number syscall.Signal) {
	children.Lock()
	defer children.Unlock()
	if children.byPID[c.pid] == c {
		// The process has not been reaped, so it exists.
		_ = syscall.Kill(c.pid, number)
	}
}

// signalGroup does nothing if all processes of the group have ended.
func (c *child) signalGroup(number syscall.Signal) { _ = syscall.Kill(-c.pid, number) }

// awaitGroup reports whether all processes of the group have ended before ctx.
func (c *child) awaitGroup(ctx context.Context) bool {
	return wait.Until(ctx, func() bool { return syscall.Kill(-c.pid, 0) != nil })
}

// RunShell returns the exit status of a shell command. It kills the command's processes before it returns.
func RunShell(ctx context.Context, command string) (int, error) {
	shell, err := startChild(exec.Command("/bin/sh", "-c", command), syscall.SIGKILL)
	if err != nil {
		return 0, err
	}
	defer shell.signalGroup(syscall.SIGKILL)
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-shell.exited:
		return shell.status, nil
	}
}
