// SPDX-License-Identifier: MIT

package regfast

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
)

// MemberHeader is the HTTP header, and the key in gRPC's metadata, that has the [MemberName] of the member for
// which a request is meant. Another process may have got the address of a member that is dead, but still listed.
const MemberHeader = "Regfast-Member"

var errOtherMember = fmt.Errorf("%w: its header %s names another member, which may have had this address", ErrMisdirected, MemberHeader)

// openRegistrations has the registrations of all clients in this process as its keys.
var openRegistrations sync.Map

// MemberName returns GROUP/ID. In both parts, each byte other than ASCII letters, digits and "-._~" is
// percent-encoded in upper case.
func MemberName(group, id string) string {
	return strings.ReplaceAll(url.QueryEscape(group)+"/"+url.QueryEscape(id), "+", "%20")
}

// CheckName takes the values of a request's [MemberHeader], of which the last one counts. It fails with
// [ErrMisdirected] if that names neither this member nor another open registration of this process.
// A request without a name passes. [Middleware] and the gRPC interceptors make this check themselves.
func (r *Registration) CheckName(values []string) error {
	if len(values) == 0 {
		return nil
	}
	name := values[len(values)-1]
	if name == "" || name == r.name {
		return nil
	}
	for other := range openRegistrations.Range {
		if other.(*Registration).name == name {
			return nil
		}
	}
	return errOtherMember
}
