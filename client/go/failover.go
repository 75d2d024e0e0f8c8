// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	defaultPort = "9800"
	maxGiven    = 16
	maxLearned  = 32

	labelCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

	// hedgeDelay is how long a lookup or a watch waits for one registry before it also tries the next.
	hedgeDelay = 250 * time.Millisecond
	// settleDelay is how long a search that has an answer waits for a better one.
	settleDelay = 750 * time.Millisecond
)

// A target is an address of a registry.
type target struct {
	addr string
	// givenHost is the host from the user's list through which the registry was found. A learned name is never
	// trusted for TLS.
	givenHost string
	isLearned bool
}

// parseRegistries parses the user's list, by the rule that tests/vectors/registries checks in every library.
func parseRegistries(list string) ([]target, error) {
	var targets []target
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.Trim(entry, " \t\r\n")
		if entry == "" {
			continue
		}
		if port, ok := strings.CutPrefix(entry, ":"); ok && isPort(port) {
			entry = "localhost" + entry
		}
		t, err := parseTarget(entry)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	if len(targets) == 0 {
		return nil, fmt.Errorf("%w: no registry given: expected HOST:PORT, with commas between several", ErrInvalid)
	}
	return targets, checkRange("the number of registries", len(targets), 1, maxGiven)
}

// parseTarget accepts HOST:PORT, or HOST with the default port.
func parseTarget(text string) (target, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port, err = net.SplitHostPort(text + ":" + defaultPort)
	}
	if err != nil || !isHost(host) {
		return target{}, fmt.Errorf("%w: registry %+q: expected HOST:PORT, with a host name or an IP address; "+
			"separate addresses with commas, without quotes", ErrInvalid, text)
	}
	if !isPort(port) {
		return target{}, fmt.Errorf("%w: registry %+q: expected HOST:PORT, with a port of 1 to 65535", ErrInvalid, text)
	}
	return target{addr: net.JoinHostPort(host, port), givenHost: host}, nil
}

func isHost(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	name := strings.TrimSuffix(text, ".")
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, labelCharacters) != "" {
			return false
		}
	}
	return len(name) <= 253 && name[0] != '-'
}

func isPort(text string) bool {
	number, err := strconv.ParseUint(text, 10, 16)
	return err == nil && number != 0
}

// registries has the addresses that the user has given, and those that registries have listed.
type registries struct {
	given   []target
	inOrder bool

	mu      sync.Mutex
	learned []target
}

// learn applies a reply to REGISTRIES. Only a current registry's list removes addresses.
func (r *registries) learn(from target, f frame) {
	state, err := f.result()
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if state == Current {
		r.learned = nil
	}
	for addr := range strings.FieldsSeq(string(f.payload)) {
		t, err := parseTarget(addr)
		if err != nil || net.ParseIP(t.givenHost).IsUnspecified() {
			continue
		}
		t.givenHost = from.givenHost
		t.isLearned = true
		if len(r.learned) < maxLearned && !slices.Contains(r.learned, t) {
			r.learned = append(r.learned, t)
		}
	}
}

// isListed reports whether a registry has listed an address, which therefore is not that of a load balancer.
func (r *registries) isListed(addr string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.learned, func(t target) bool { return t.addr == addr })
}

// count returns the number of different addresses.
func (r *registries) count() int {
	addrs := map[string]bool{}
	for _, t := range r.candidates(nil) {
		addrs[t.addr] = true
	}
	return len(addrs)
}

// candidates returns the given registries before the learned ones, which may be unreachable. The
// registry of the previous connection comes last of its kind.
func (r *registries) candidates(previous *conn) []target {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(r.arrange(r.given, previous), r.arrange(r.learned, previous)...)
}

// arrange returns a copy of the targets in the order in which to try them.
func (r *registries) arrange(targets []target, previous *conn) []target {
	targets = slices.Clone(targets)
	if !r.inOrder {
		rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	}
	return putLast(targets, previous)
}

// putLast moves the registry of the previous connection, which may be nil, to the end of the targets.
func putLast(targets []target, previous *conn) []target {
	if previous != nil {
		if i := slices.Index(targets, previous.target); i >= 0 {
			targets = append(slices.Delete(targets, i, i+1), previous.target)
		}
	}
	return targets
}

// An outcome is the result of trying one registry.
type outcome[T any] struct {
	target
	// conn is nil if no connection was made.
	conn  *conn
	value T
	state ClusterState
	err   error
	// If the target is a host name, resolved has its addresses, and no request was made.
	resolved []target
}

// A search prefers the outcome with the highest rank. Among errors, those that say what is wrong are preferred.
const (
	rankNoReply = iota
	rankUnavailable
	rankRefusal
	// The rank of an answer is rankAnswer plus its ClusterState.
	rankAnswer
)

func (o outcome[T]) rank() int {
	switch {
	case o.err == nil || o.state != Unavailable:
		return rankAnswer + int(o.state)
	case isRefusal(o.err) || errors.Is(o.err, ErrLimit):
		return rankRefusal
	case errors.Is(o.err, ErrUnavailable):
		// The registry itself has replied that it is unavailable.
		return rankUnavailable
	}
	return rankNoReply
}

// failure returns the outcome's error for the user, with the registry's address.
func (o outcome[T]) failure() error {
	switch {
	case o.err == nil:
		return nil
	case o.rank() == rankNoReply:
		return fmt.Errorf("%w: %w (registry %s)", ErrUnavailable, o.err, o.addr)
	}
	return fmt.Errorf("%w (registry %s)", o.err, o.addr)
}

// A search tries the registries in turn until one is current, without waiting for a slow one before
// it tries the next. Lookups, watches and leases all fail over in this way.
type search[T any] struct {
	client *Client
	// previous is tried first if it is open. The search never closes it. It may be nil.
	previous *conn
	// stagger is the time between the starts of two attempts.
	stagger time.Duration
	// timeout limits each attempt.
	timeout time.Duration
	// settle replaces settleDelay unless it is 0.
	settle time.Duration
	try    func(context.Context, *conn) (T, ClusterState, error)

	// refusals counts the given registries that have refused a new connection's request during run.
	refusals int
}

// attempt tries one registry. If cn is nil it connects first, or only resolves a target that is a host name.
func (s *search[T]) attempt(ctx context.Context, to target, cn *conn) outcome[T] {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	o := outcome[T]{target: to, conn: cn}
	if cn == nil {
		ctx, cancel := context.WithTimeout(ctx, s.client.options.Timeout)
		defer cancel()
		o.resolved, o.err = s.client.resolve(ctx, to)
		if o.resolved == nil && o.err == nil {
			o.conn, o.err = s.client.dial(ctx, to)
		}
	}
	if o.conn != nil {
		o.value, o.state, o.err = s.try(ctx, o.conn)
	}
	o.err = s.client.credentials.explain(o.err)
	return o
}

// run returns the best outcome, whose connection the caller must close. All attempts have ended.
func (s *search[T]) run(ctx context.Context) outcome[T] {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		queue    = s.client.registries.candidates(s.previous)
		tried    = map[string]bool{}
		outcomes = make(chan outcome[T])
		running  int
		best     *outcome[T]
		timer    = time.NewTimer(s.stagger)
	)
	start := func(to target, cn *conn) {
		running++
		go func() { outcomes <- s.attempt(ctx, to, cn) }()
	}
	startNext := func() {
		to := queue[0]
		tried[to.addr] = true
		start(to, nil)
		if to.isLearned {
			timer.Reset(s.stagger / 4)
		} else {
			timer.Reset(s.stagger)
		}
	}
	if s.previous.isOpen() {
		start(s.previous.target, s.previous)
	} else {
		startNext()
	}
	// isSettling is set once all attempts have started and one has an answer. The timer then ends the search.
	isSettling := false
	for running > 0 {
		select {
		case <-timer.C:
			if isSettling {
				cancel()
			}
		case o := <-outcomes:
			running--
			// Only at a load balancer could a new connection get another answer than the previous one.
			if o.rank() >= rankAnswer && s.client.registries.isListed(o.addr) {
				tried[o.addr] = true
			}
			if o.resolved != nil {
				queue = append(putLast(o.resolved, s.previous), queue...)
			} else {
				s.countRefusal(&o)
				best = s.keepBetter(best, &o)
				if best.state == Current {
					cancel()
				}
			}
		}
		queue = slices.DeleteFunc(queue, func(t target) bool { return tried[t.addr] })
		isSettling = len(queue) == 0 && best != nil && best.rank() >= rankAnswer
		if isSettling {
			timer.Reset(min(cmp.Or(s.settle, settleDelay), 3*s.stagger))
		} else if len(queue) > 0 && ctx.Err() == nil {
			startNext()
		}
	}
	if best == nil {
		// The context has ended just after a name was resolved.
		return outcome[T]{target: queue[0], err: ctx.Err()}
	}
	return *best
}

// countRefusal counts an outcome in which a given registry has refused a new connection or its request.
func (s *search[T]) countRefusal(o *outcome[T]) {
	isNewConnection := o.conn == nil || o.conn != s.previous
	if isRefusal(o.err) && !o.isLearned && isNewConnection {
		s.refusals++
	}
}

// keepBetter returns the better outcome, and closes the connection of the other. best may be nil.
func (s *search[T]) keepBetter(best, other *outcome[T]) *outcome[T] {
	if best == nil || other.rank() > best.rank() {
		best, other = other, best
	}
	if other != nil && other.conn != s.previous {
		other.conn.close()
	}
	return best
}
