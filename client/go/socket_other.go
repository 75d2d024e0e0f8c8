// SPDX-License-Identifier: MIT

//go:build !linux

package regfast

import (
	"net"
	"time"
)

// limitRetransmission does nothing here, because only Linux has TCP_USER_TIMEOUT.
func limitRetransmission(*net.TCPConn, time.Duration) {}
