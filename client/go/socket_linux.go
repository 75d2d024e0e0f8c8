// SPDX-License-Identifier: MIT

package regfast

import (
	"net"
	"syscall"
	"time"
)

// tcpUserTimeout is TCP_USER_TIMEOUT of tcp(7), which package syscall lacks on some architectures.
const tcpUserTimeout = 18

// limitRetransmission makes the kernel end the connection if data stays unacknowledged for this long.
// Errors are ignored, because the connection also works without the limit.
func limitRetransmission(socket *net.TCPConn, limit time.Duration) {
	if raw, err := socket.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(limit.Milliseconds()))
		})
	}
}
