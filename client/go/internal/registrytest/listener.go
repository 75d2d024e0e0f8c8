// SPDX-License-Identifier: MIT

//go:build linux

package registrytest

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"regfast"
)

// A Listener can drop packets, as a dead host or a firewall does. Its socket filters need no privileges.
type Listener struct {
	*net.TCPListener
	mu       sync.Mutex
	accepted []*net.TCPConn
}

// Listen returns a listener that ends with the test.
func Listen(t testing.TB, addr string) *Listener {
	// A dead host sends no keepalive probes.
	config := net.ListenConfig{KeepAlive: -1}
	// Multipath TCP supports no socket filters.
	config.SetMultipathTCP(false)
	l := &Listener{TCPListener: Must(config.Listen(t.Context(), "tcp", addr)).(*net.TCPListener)}
	t.Cleanup(func() { l.Close() })
	return l
}

// Accept implements [net.Listener].
func (l *Listener) Accept() (net.Conn, error) {
	conn, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = append(l.accepted, conn)
	return conn, nil
}

// DropAccepted drops the packets for the connections that have been accepted so far.
func (l *Listener) DropAccepted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.accepted {
		dropPackets(conn)
	}
}

// DropAll also leaves new connections unanswered.
func (l *Listener) DropAll() {
	dropPackets(l.TCPListener)
	l.DropAccepted()
}

func dropPackets(socket syscall.Conn) {
	filter := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0}}
	// Control fails only for a closed socket, which needs no filter.
	_ = Must(socket.SyscallConn()).Control(func(fd uintptr) {
		Check(unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter))
	})
}

// Fail lists a member of "web" as failed. The cluster must not be secured.
func (c *Cluster) Fail(id string) {
	snapshot := regfast.Snapshot{Members: Must(c.Client().Members(c.t.Context(), "web"))}
	url := fmt.Sprintf("http://%s/v1/groups/web/members/%s?reason=crashed&instance=%d", c.Addrs[0], id, snapshot.Member(id).Instance)
	response := Must(new(http.Transport).RoundTrip(Must(http.NewRequest("DELETE", url, nil))))
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		c.t.Fatal("DELETE", url, "has the status", response.Status)
	}
}
