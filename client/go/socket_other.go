// SPDX-License-Identifier: MIT

//go:build !linux

package regfast

import (
	"net"
	"time"
)

// limitRetransmission makes a close, or the end of the process, reset the connection and discard its
// unacknowledged data. Only Linux has TCP_USER_TIMEOUT. The connection also works after an error.
func limitRetransmission(socket *net.TCPConn, _ time.Duration) { _ = socket.SetLinger(0) }
