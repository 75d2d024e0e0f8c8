// SPDX-License-Identifier: MIT

package backend

// This file finds out whether other hosts can call a server's hooks. It reads the kernel's tables of sockets, because
// a connection attempt would test only one address, and a service mesh would accept it in the server's place.

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
)

// stateListen is TCP_LISTEN as those tables show it.
const stateListen = "0A"

// checkLoopbackOnly fails if any socket listens on the port at an address other than loopback.
func checkLoopbackOnly(port int) error {
	for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		addr, err := findExposedListener(table, port)
		// A kernel without IPv6 lacks the second table.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot find the addresses at which the server listens: %w", err)
		}
		if addr.IsValid() {
			return fmt.Errorf("the server listens at %v, where other hosts can read and replace its state through its hooks; "+
				"let it listen only at 127.0.0.1:%d", netip.AddrPortFrom(addr, uint16(port)), port)
		}
	}
	return nil
}

// findExposedListener returns the zero value if there is none.
func findExposedListener(table string, port int) (netip.Addr, error) {
	file, err := os.Open(table)
	if err != nil {
		return netip.Addr{}, err
	}
	defer file.Close()
	portSuffix := fmt.Sprintf(":%04X", port)
	lines := bufio.NewScanner(file)
	// The first line has the headings.
	lines.Scan()
	for lines.Scan() {
		var slot, local, remote, state string
		if _, err := fmt.Sscan(lines.Text(), &slot, &local, &remote, &state); err != nil {
			return netip.Addr{}, err
		}
		// The listening sockets precede the connections, of which there may be very many.
		if state != stateListen {
			break
		}
		host, hasPort := strings.CutSuffix(local, portSuffix)
		if !hasPort {
			continue
		}
		if addr, err := parseTableAddr(host); err != nil || !addr.IsLoopback() {
			return addr, err
		}
	}
	return netip.Addr{}, lines.Err()
}

// parseTableAddr reads an address that is printed as words of 32 bits in the host's byte order.
func parseTableAddr(digits string) (addr netip.Addr, err error) {
	raw, err := hex.DecodeString(digits)
	if err != nil {
		return addr, err
	}
	for word := raw; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	err = addr.UnmarshalBinary(raw)
	return addr, err
}
