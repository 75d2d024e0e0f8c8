// SPDX-License-Identifier: MIT

package process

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
)

// GuardCommand is the first argument for which this executable must call RunGuard.
const GuardCommand = "internal-guard"

const (
	heartbeatInterval = 200 * time.Millisecond
	killTimeout       = 5 * time.Second
	// exitSilence is the exit status of a guard that has missed the heartbeats.
	exitSilence = 3
)

// A Program is the server that a sidecar has started. A second process, the guard, kills its whole process
// group if the sidecar dies, because the kernel would do so only for a wrapper such as npm.
type Program struct {
	*child
	guard      *child
	heartbeats *os.File
	killOnce   sync.Once
}

// Start also has the guard kill the server if this process is frozen for maxSilence, unless that is 0.
func Start(args []string, maxSilence time.Duration) (*Program, error) {
	input, heartbeats, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	p := &Program{heartbeats: heartbeats}
	p.guard, err = startChild(&exec.Cmd{Path: "/proc/self/exe", Args: []string{os.Args[0], GuardCommand}, Stdin: input}, 0)
	if err != nil {
		heartbeats.Close()
		return nil, fmt.Errorf("cannot start the watchdog process, which needs /proc: %w", err)
	}
	p.child, err = startServer(args)
	if err != nil {
		heartbeats.Close()
		return nil, err
	}
	go p.sendHeartbeats(maxSilence)
	return p, nil
}

func startServer(args []string) (*child, error) {
	shareFileLimit()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	server, err := startChild(cmd, syscall.SIGKILL)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return nil, WithStatus(exitNotFound, err)
	}
	if err != nil {
		return nil, WithStatus(exitNotExecutable, err)
	}
	return server, nil
}

// shareFileLimit gives children this process's limit on open files, so that the admitted requests leave the server
// descriptors for its hooks. Go raises its own limit, but gives children the original one unless a limit has been set.
func shareFileLimit() {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil {
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	}
}

func (p *Program) sendHeartbeats(maxSilence time.Duration) {
	_, err := fmt.Fprintln(p.heartbeats, p.pid, int64(maxSilence))
	for err == nil && maxSilence > 0 {
		time.Sleep(heartbeatInterval)
		_, err = fmt.Fprintln(p.heartbeats)
	}
}

// Kill ends the server and the guard, and waits for them.
func (p *Program) Kill() {
	p.killOnce.Do(func() {
		p.signalGroup(syscall.SIGKILL)
		p.heartbeats.Close()
		ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
		defer cancel()
		p.awaitGroup(ctx)
		<-p.guard.exited
	})
}

// Status returns the server's exit status. It is valid once Exited is closed.
func (p *Program) Status() int { return p.status }

// WasKilledByGuard reports whether this process was frozen for too long. It is valid after Kill.
func (p *Program) WasKilledByGuard() bool { return p.guard.status == exitSilence }

// Stop asks the server to exit, and kills it when ctx ends. It fails unless the exit status is 0.
func (p *Program) Stop(ctx context.Context, number syscall.Signal) error {
	defer p.Kill()
	p.askToExit(ctx, number)
	if !p.awaitGroup(ctx) {
		err := fmt.Errorf("the server was killed, because %w", context.Cause(ctx))
		return WithStatus(exitSignalBase+int(syscall.SIGKILL), err)
	}
	<-p.exited
	if p.status != 0 {
		return WithStatus(p.status, fmt.Errorf("the server has exited with the status %d", p.status))
	}
	return nil
}

func (p *Program) askToExit(ctx context.Context, number syscall.Signal) {
	// SIGINT goes to the whole group, as from a terminal, because a shell would wait for its command.
	if number == syscall.SIGINT {
		p.signalGroup(number)
		return
	}
	p.Signal(number)
	select {
	case <-p.exited:
		// A wrapper may have left the real server behind.
		p.signalGroup(number)
	case <-ctx.Done():
	}
}

// RunGuard reads a process group and a time limit. It kills the group when its input ends, or pauses for that long.
func RunGuard() error {
	// An init system may signal all processes.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil {
		return err
	}
	// Unlike os.Stdin, this file supports deadlines.
	input := os.NewFile(uintptr(syscall.Stdin), "heartbeats")
	var server child
	var maxSilence time.Duration
	if _, err := fmt.Fscanln(input, &server.pid, &maxSilence); err != nil || server.pid <= 1 {
		return errors.New("only a sidecar can use this command")
	}
	defer server.signalGroup(syscall.SIGKILL)
	buffer := make([]byte, 512)
	for {
		if maxSilence > 0 {
			_ = input.SetReadDeadline(time.Now().Add(maxSilence))
		}
		_, err := input.Read(buffer)
		if os.IsTimeout(err) {
			return WithStatus(exitSilence, err)
		}
		if err != nil {
			return nil
		}
	}
}
