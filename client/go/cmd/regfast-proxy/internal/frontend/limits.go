// SPDX-License-Identifier: MIT

package frontend

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"syscall"
)

const maxSpare = 1024

// Limits divides the descriptors of the process. Each request can take two: one for its client, and one for the
// next hop. Each of these uses gets Spare more:
//
//   - accepted connections without a visitor's request, among them those of the handover;
//   - each of the two pools of idle connections to the next hop;
//   - all the rest, such as outgoing transfers, hooks, checks and the status port.
type Limits struct {
	Requests int
	Spare    int
}

// FitLimits lowers the wanted number of requests to what this process's descriptors allow. If all requests go to
// one address, it also leaves a quarter of the local ports free.
func FitLimits(wanted int, hasOneDestination bool) Limits {
	files := openFileLimit()
	spare := min(maxSpare, files/16)
	requests := min(wanted, (files-4*spare)/2)
	if hasOneDestination {
		requests = min(requests, localPortCount()/4*3)
	}
	if requests < wanted {
		slog.Info("-max-connections is lowered to fit the limit on open files and the range of local ports",
			"max_connections", requests, "open_files", files, "local_ports", localPortCount())
	}
	return Limits{Requests: requests, Spare: spare}
}

func openFileLimit() int {
	var limit syscall.Rlimit
	// This call fails only for invalid arguments.
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	return int(min(limit.Cur, math.MaxInt32))
}

func localPortCount() int {
	const linuxDefault = 28232
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	var first, last int
	if _, err := fmt.Sscan(string(text), &first, &last); err != nil {
		return linuxDefault
	}
	return last - first + 1
}
