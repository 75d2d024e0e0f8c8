// SPDX-License-Identifier: MIT

//go:build !linux

package regfasttest

import "os/exec"

func endWithParent(*exec.Cmd) {}
