// SPDX-License-Identifier: MIT

// Package regfast finds the server that owns a key, and registers servers with a regfast registry.
//
// The members of a group share its keys by consistent hashing. A [Client] asks a registry for the
// owner of a key. A [Watch] keeps a copy of the group, and gives the same answers without the
// network. A [Registration] makes this process a member. [Transport] routes HTTP requests by key,
// [Middleware] refuses those for other members, and the module regfast/regfastgrpc routes gRPC calls.
// [Exclusive] moves the state of a member's keys along with them.
//
// A key is a string of any bytes. All methods are safe for concurrent use.
package regfast

import (
	"errors"
	"fmt"
	"time"
)

// The errors of this package wrap these values. Test for them with [errors.Is].
var (
	// ErrNotFound means that the group does not exist, or that its ring is empty.
	ErrNotFound = errors.New("regfast: not found")
	// ErrUnavailable means that no registry is reachable and synchronized.
	ErrUnavailable = errors.New("regfast: no registry is available")
	// ErrInvalid means that an argument or an option is invalid.
	ErrInvalid = errors.New("regfast: invalid argument")
	// ErrLimit means that a limit or a quota was reached.
	ErrLimit = errors.New("regfast: limit reached")
	// ErrUnauthenticated means that the token is missing, unknown or revoked.
	ErrUnauthenticated = errors.New("regfast: unauthenticated")
	// ErrDenied means that the token lacks a grant, or the registry requires TLS or allows no leases.
	ErrDenied = errors.New("regfast: permission denied")
	// ErrTLS means that the registry has no valid certificate, or that the token needs TLS.
	ErrTLS = errors.New("regfast: no secure connection")
	// ErrStandby means that another process has the member's id. The registration waits for it.
	ErrStandby = errors.New("regfast: waiting for the id")
	// ErrLeaseLost means that no registry has renewed the lease for a whole TTL. The member may still
	// have its keys, as when all registries are down. Only a [Tracker] says which it has lost.
	ErrLeaseLost = errors.New("regfast: the lease is lost")
	// ErrDeleted means that someone has deleted the member, which ends its registration.
	ErrDeleted = errors.New("regfast: the member was deleted at a registry")
	// ErrMemberFailed means that a request was ended because its member is listed as failed. The member
	// may have executed it.
	ErrMemberFailed = errors.New("regfast: the member has failed")
	// ErrMisdirected means that another member should serve a key.
	ErrMisdirected = errors.New("regfast: misdirected request")
	// ErrKeyMoved is why the context of an admitted request ends when its key goes to another member.
	ErrKeyMoved = errors.New("regfast: the key is moving to another member")
	// ErrNotReady means that an exclusive member does not have its keys.
	ErrNotReady = errors.New("regfast: the member is not ready")
	// ErrStateLost means that an exclusive member has left, and no other member has taken some of its keys.
	ErrStateLost = errors.New("regfast: state was lost")
	// ErrValueTooLarge tells [Keys.LeaveOut] that a value exceeds [Keys.MaxValueSize].
	ErrValueTooLarge = errors.New("regfast: the value is too large for this transfer")
	// ErrClosed means that the value or its client has been closed.
	ErrClosed = errors.New("regfast: closed")
)

// isRefusal reports whether err needs a change of the configuration, rather than a retry.
func isRefusal(err error) bool {
	return errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrDenied) ||
		errors.Is(err, ErrTLS) || errors.Is(err, ErrInvalid)
}

// These are the limits of a request to a registry.
const (
	// MaxKeySize is the largest size of a key, in bytes.
	MaxKeySize = 65264
	// MaxOwners is the largest number of members in a replica set.
	MaxOwners = 1024
	// MaxWeight is the largest weight of a member.
	MaxWeight = 65535
	// MaxCost is the largest cost of a request.
	MaxCost = 65535
)

// A ClusterState says how far an answer can be trusted.
type ClusterState uint8

// The cluster states are ordered from worst to best.
const (
	// Unavailable means that there is no answer.
	Unavailable ClusterState = iota
	// Stale means that the answer may miss members, or list dead ones.
	Stale
	// Alone means that the registry has no majority, and lists only the members that it can reach.
	Alone
	// Current means that the registry is connected to a majority of the registries.
	Current
)

// String returns the state's name in lower case.
func (s ClusterState) String() string {
	return nameOf(uint8(s), "unavailable", "stale", "alone", "current")
}

// An Owner is the member to which a key is mapped.
type Owner struct {
	ID string
	// Addr is the address that the member has registered, usually HOST:PORT.
	Addr string

	// FencingToken stands for one membership of a group in etcd, and is greater for later ones. A
	// store that refuses lower tokens keeps former owners from writing. It is 0 if there is none.
	FencingToken uint64

	// State says how far this answer can be trusted.
	State ClusterState
}

// A Member is one instance of a service. Snapshots share their members, so do not modify one.
type Member struct {
	ID     string
	Addr   string
	Weight int
	// NextWeight is the weight that the member has announced for a handover, or -1.
	NextWeight int
	// State is "alive", "leaving", "left", "failed" or "draining".
	State string
	// Reason explains the state and the health. Examples are "registered" and "check_failed".
	Reason string
	Since  time.Time
	// InRing says whether the member can own keys.
	InRing  bool
	Healthy bool
	// Failure is "error", "timeout" or "never_passed" if the member is unhealthy, and otherwise empty.
	Failure string
	// Output is the text of the failed health check.
	Output string
	// HashKey is empty if the placement hashes the id.
	HashKey string
	Meta    map[string]string
	// Source is "gossip", "lease", "etcd", "kubernetes" or "etcd_import".
	Source string
	// Instance and TTL are those of the member's lease. They are 0 if it has none.
	Instance uint64
	TTL      time.Duration

	// docs/reference/rebalancing.md and docs/reference/placements.md describe the following fields.

	// Load is the cost that the member serves per minute, or 0 without a report.
	Load uint64
	// DisabledPoints is a bitmap in hexadecimal digits, or empty.
	DisabledPoints string
	// Pins has the positions of the keys that an operator has pinned to the member, in ascending order.
	Pins []uint64
	// MarkedWeight is the weight that an operator has set, or 0. Weight already reflects it.
	MarkedWeight int
	// RebalancingOff is set if an operator has turned rebalancing off in the whole group.
	RebalancingOff bool

	zone string
	// size is the approximate number of bytes that the member takes in a copy of the group.
	size int64
	// digest is the member's term in the sum from which the group's digest is computed.
	digest uint64
}

// Zone returns the member's metadata "zone". Members without it share one unnamed zone.
func (m *Member) Zone() string { return m.zone }

// isActive reports whether the member is in the ring as long as it is healthy.
func (m *Member) isActive() bool { return m.State == "alive" || m.State == "leaving" }

func (m *Member) isRunning() bool { return m.State != "left" && m.State != "failed" }

// nameOf returns the name of an enumeration's value, or "unknown".
func nameOf(value uint8, names ...string) string {
	if int(value) < len(names) {
		return names[value]
	}
	return "unknown"
}

func checkRange[T int | time.Duration](what string, value, low, high T) error {
	if value < low || value > high {
		return fmt.Errorf("%w: %s is %v, allowed are %v to %v", ErrInvalid, what, value, low, high)
	}
	return nil
}
