// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	guardCommand      = "internal-guard"
	heartbeatInterval = 200 * time.Millisecond
	exitSilence       = 3 // of a guard that has missed the heartbeats
	killTimeout       = 5 * time.Second
)

var forwardedSignals = []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGPWR}

// A child leads a process group of its own.
type child struct {
	pid    int
	exited chan struct{}
	status int // as a shell reports it; valid once exited is closed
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
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // without it, init adopts the orphans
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

func (c *child) signal(number syscall.Signal) {
	children.Lock()
	defer children.Unlock()
	if children.byPID[c.pid] == c {
		_ = syscall.Kill(c.pid, number) // it has not been reaped, so it exists
	}
}

// signalGroup reports whether the group still has a process.
func (c *child) signalGroup(number syscall.Signal) bool { return syscall.Kill(-c.pid, number) == nil }

// awaitGroup reports whether all processes of the group have ended before ctx.
func (c *child) awaitGroup(ctx context.Context) bool {
	for c.signalGroup(0) {
		if !sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// A program is a server that the sidecar has started. A second process, the guard, kills its whole process
// group if the sidecar dies, because the kernel would do so only for a wrapper such as npm.
type program struct {
	*child
	guard      *child
	heartbeats *os.File
	kill       func() // ends the server and the guard, and waits for them
}

// startProgram also has the guard kill the server if the sidecar is frozen for maxSilence, unless that is 0.
func startProgram(args []string, maxSilence time.Duration) (*program, error) {
	input, heartbeats, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	p := &program{heartbeats: heartbeats}
	p.kill = sync.OnceFunc(p.killAndWait)
	if p.guard, err = startChild(&exec.Cmd{Path: "/proc/self/exe", Args: []string{os.Args[0], guardCommand}, Stdin: input}, 0); err != nil {
		heartbeats.Close()
		return nil, fmt.Errorf("cannot start the guard process, which needs /proc: %w", err)
	}
	server := exec.Command(args[0], args[1:]...)
	server.Stdin, server.Stdout, server.Stderr = os.Stdin, os.Stdout, os.Stderr
	if p.child, err = startChild(server, syscall.SIGKILL); err != nil {
		heartbeats.Close()
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
			return nil, exitError{exitNotFound, err}
		}
		return nil, exitError{exitNotExecutable, err}
	}
	go p.sendHeartbeats(maxSilence)
	return p, nil
}

func (p *program) sendHeartbeats(maxSilence time.Duration) {
	_, err := fmt.Fprintln(p.heartbeats, p.pid, int64(maxSilence))
	for err == nil && maxSilence > 0 {
		time.Sleep(heartbeatInterval)
		_, err = fmt.Fprintln(p.heartbeats)
	}
}

func (p *program) killAndWait() {
	p.signalGroup(syscall.SIGKILL)
	p.heartbeats.Close()
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	p.awaitGroup(ctx)
	<-p.guard.exited
}

// stop asks the server to exit, and kills it after the grace period. It fails unless the exit status is 0.
func (p *program) stop(abort context.Context, number syscall.Signal, grace time.Duration) error {
	defer p.kill()
	ctx, cancel := context.WithTimeout(abort, grace)
	defer cancel()
	if number == syscall.SIGINT { // as from a terminal; a shell would wait for its command
		p.signalGroup(number)
	} else {
		p.signal(number)
		select {
		case <-p.exited:
			p.signalGroup(number) // a wrapper may have left the real server behind
		case <-ctx.Done():
		}
	}
	if !p.awaitGroup(ctx) {
		return exitError{exitSignalBase + int(syscall.SIGKILL), fmt.Errorf("the server was killed, because it has not exited in time; -grace allows %v", grace)}
	}
	<-p.exited
	if p.status != 0 {
		return exitError{p.status, fmt.Errorf("the server has exited with the status %d", p.status)}
	}
	return nil
}

// runGuard reads a process group and a time limit. It kills the group when its input ends, or pauses for that long.
func runGuard() error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP) // an init system may signal all processes
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil {
		return err
	}
	input := os.NewFile(uintptr(syscall.Stdin), "heartbeats") // unlike os.Stdin, it supports deadlines
	var server child
	var maxSilence time.Duration
	if _, err := fmt.Fscanln(input, &server.pid, &maxSilence); err != nil || server.pid <= 1 {
		return errors.New("only a sidecar can use this command")
	}
	defer server.signalGroup(syscall.SIGKILL)
	for buffer := make([]byte, 512); ; {
		if maxSilence > 0 {
			_ = input.SetReadDeadline(time.Now().Add(maxSilence)) // a pipe supports it
		}
		_, err := input.Read(buffer)
		if os.IsTimeout(err) {
			return exitError{exitSilence, err}
		}
		if err != nil {
			return nil
		}
	}
}
