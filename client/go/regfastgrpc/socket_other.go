// SPDX-License-Identifier: MIT

//go:build !linux

package regfastgrpc

import "net"

func limitSilence(net.Conn) {}
