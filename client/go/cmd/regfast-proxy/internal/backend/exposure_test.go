// SPDX-License-Identifier: MIT

package backend

import (
	"strings"
	"testing"

	rt "regfast/internal/registrytest"
)

func TestTheAddressesOfTheSocketTables(t *testing.T) {
	for digits, text := range map[string]string{
		"0100007F":                         "127.0.0.1",
		"7F00000A":                         "10.0.0.127",
		strings.Repeat("0", 32):            "::",
		"00000000000000000000000001000000": "::1",
		"0000000000000000FFFF00000100007F": "::ffff:127.0.0.1",
	} {
		if addr := rt.Must(parseTableAddr(digits)); addr.String() != text {
			t.Errorf("%s: %v", digits, addr)
		}
	}
}
