// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

const maxSilence = 30 * time.Second

// limitSilence lets the kernel end a connection that a firewall has forgotten. Pings of HTTP/2 would not
// do, since a gRPC server by default disconnects a client that sends them this often. After an error, the
// connection merely keeps the system's limits.
func limitSilence(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	// The channel's keepalive parameters may already have set a limit.
	hasLimit := false
	_ = raw.Control(func(fd uintptr) {
		limit, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		hasLimit = limit != 0
		if !hasLimit {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(maxSilence.Milliseconds()))
		}
	})
	if !hasLimit {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: maxSilence / 2, Interval: maxSilence / 6})
	}
}
