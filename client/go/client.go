// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Options configure a [Client]. The zero value of each field selects its default.
type Options struct {
	// CAFile names a PEM file with the CAs to trust, or is "system" for those of the system. It turns
	// on TLS 1.3, and is read again for each connection. The default is $REGFAST_CA, or else plaintext.
	CAFile string

	// ServerName is the name that a registry's certificate must have. The default is
	// $REGFAST_SERVER_NAME, or else "registry-group.regfast", or with "system" the given host.
	ServerName string

	// TokenFile names a file with the token, which may be replaced at any time. The default is
	// $REGFAST_TOKEN_FILE. Without TLS, a token is sent only to a loopback address.
	TokenFile string

	// Token is the token itself, instead of TokenFile.
	Token string

	// Timeout limits each request, including connecting and failing over. The default is 3 seconds.
	Timeout time.Duration

	// StaleAfter is how long a watch stays current without a confirmation. The watch sends four
	// heartbeats in this time. The default is 4 seconds.
	StaleAfter time.Duration

	// InOrder tries the registries in the given order. The default, a random order, spreads the load.
	InOrder bool

	// NoDiscovery uses only the given registries. By default the client learns the others from them.
	NoDiscovery bool

	// Logger gets the failures of watches, leases and transfers. The default is [slog.Default].
	Logger *slog.Logger
}

// A Client talks to the registries of one cluster, and fails over between them. It prefers a current
// answer, then one from a registry that is alone, and last a stale one.
//
// All lookups share one connection. Each watched group and each registration has another.
type Client struct {
	options     Options
	credentials *credentials
	registries  registries
	ctx         context.Context // ends with Close
	cancel      context.CancelFunc
	tasks       sync.WaitGroup // is added to only by a task, or with mu held before isClosed is set

	mu            monitor
	isClosed      bool
	replicas      map[string]*replica
	registrations map[*Registration]bool
	conn          *conn                 // for lookups; may be nil or closed
	isSearching   bool                  // a lookup is searching for a better connection
	settled       map[string]settlement // by group
}

// A settlement records a search that found no current registry, so that not every lookup repeats it.
type settlement struct {
	rank  int
	err   error // for lookups that find no open connection
	until time.Time
}

const maxSettlements = 1024

// NewClient returns a client for 1 to 16 registries, given as "HOST:PORT,HOST:PORT". The default port
// is 9800. It connects on first use. options may be nil. All errors wrap [ErrInvalid].
func NewClient(registries string, options *Options) (*Client, error) {
	o := *cmp.Or(options, &Options{})
	o.Timeout = cmp.Or(o.Timeout, 3*time.Second)
	o.StaleAfter = cmp.Or(o.StaleAfter, 4*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	addrs := strings.Split(registries, ",")
	err := errors.Join(
		checkRange("the number of registries", len(addrs), 1, maxGiven),
		checkRange("Timeout", o.Timeout, time.Millisecond, time.Hour),
		checkRange("StaleAfter", o.StaleAfter, 10*time.Millisecond, time.Hour))
	if err != nil {
		return nil, err
	}
	c := &Client{
		options:       o,
		replicas:      map[string]*replica{},
		registrations: map[*Registration]bool{},
		settled:       map[string]settlement{},
	}
	c.registries.inOrder = o.InOrder
	for _, addr := range addrs {
		t, err := parseTarget(strings.TrimSpace(addr))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(c.registries.given, t) {
			c.registries.given = append(c.registries.given, t)
		}
	}
	if c.credentials, err = newCredentials(&o); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Close closes the client's registrations and watches, and waits until its goroutines have ended.
// Calls in progress fail with [ErrClosed]. It returns the errors of [Registration.Close].
func (c *Client) Close() error {
	var registrations []*Registration
	c.mu.update(func() {
		c.isClosed = true
		registrations = slices.Collect(maps.Keys(c.registrations))
	})
	errs := make([]error, len(registrations))
	var closing sync.WaitGroup
	for i, r := range registrations {
		closing.Go(func() { errs[i] = r.Close() })
	}
	closing.Wait()
	c.cancel()
	c.tasks.Wait()
	return errors.Join(errs...)
}

// Match asks a registry for the owner of a key. It fails with [ErrNotFound] if there is none.
func (c *Client) Match(ctx context.Context, group, key string) (Owner, error) {
	owners, err := c.MatchMany(ctx, group, []string{key})
	if err != nil {
		return Owner{}, err
	}
	return owners[0], nil
}

// MatchMany returns the owner of each key. Up to 1024 keys and 64 KiB share one request, and the
// group may change between requests.
func (c *Client) MatchMany(ctx context.Context, group string, keys []string) ([]Owner, error) {
	owners := make([]Owner, 0, len(keys))
	for batch := range slices.Chunk(keys, maxBatchKeys) {
		for len(batch) > 0 {
			var encoded []byte
			count := 0
			for _, key := range batch {
				if err := checkKey(key); err != nil {
					return nil, err
				}
				if len(encoded)+len(key) > MaxKeySize {
					break
				}
				encoded = append(le.AppendUint16(encoded, uint16(len(key))), key...)
				count++
			}
			found, err := c.lookup(ctx, opMatchMany, group, count, encoded)
			if err != nil {
				return nil, err
			}
			owners, batch = append(owners, found...), batch[count:]
		}
	}
	return owners, nil
}

// Owners returns the replica set of a key: its owner, followed by the members that would take over.
// n is 1 to [MaxOwners]. The result is shorter if the ring has fewer members.
func (c *Client) Owners(ctx context.Context, group, key string, n int) ([]Owner, error) {
	if err := errors.Join(checkKey(key), checkRange("n", n, 1, MaxOwners)); err != nil {
		return nil, err
	}
	return c.lookup(ctx, opOwners, group, n, []byte(key))
}

// Members lists a group by id, including members that have recently left or failed. It fails with
// [ErrNotFound] if there are none. It reads the group on a new connection, so prefer a [Watch] to
// frequent calls.
func (c *Client) Members(ctx context.Context, group string) ([]*Member, error) {
	ctx, end, err := c.beginCall(ctx, group)
	if err != nil {
		return nil, err
	}
	defer end()
	o := c.subscribe(ctx, &Snapshot{Group: group}, nil)
	o.conn.close()
	switch {
	case o.err != nil:
		return nil, c.unlessClosed(o.failure())
	case o.state == Unavailable:
		return nil, o.value.notSynchronized()
	case len(o.value.received.Members) == 0:
		return nil, fmt.Errorf("%w: no group %q", ErrNotFound, group)
	}
	return o.value.received.Members, nil
}

func checkKey(key string) error { return checkRange("the size of a key", len(key), 0, MaxKeySize) }

// beginCall makes the caller a task until it calls end. The timeout and Close end the new context.
func (c *Client) beginCall(ctx context.Context, group string) (_ context.Context, end func(), _ error) {
	if err := cmp.Or(checkName("group", group), ctx.Err()); err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		return nil, nil, ErrClosed
	}
	c.tasks.Add(1)
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	stop := context.AfterFunc(c.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
		c.tasks.Done()
	}, nil
}

func (c *Client) unlessClosed(err error) error {
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	return err
}

// lookup sends MATCH_MANY or OWNERS on the shared connection. Unless that gives a current answer in
// time, it searches for a better connection, or waits for the search that is in progress.
func (c *Client) lookup(ctx context.Context, op uint8, group string, count int, keys []byte) ([]Owner, error) {
	ctx, end, err := c.beginCall(ctx, group)
	if err != nil {
		return nil, err
	}
	defer end()
	request := append(le.AppendUint16(appendNames(nil, group), uint16(count)), keys...)
	least := count
	if op == opOwners {
		least = 1
	}
	deadline, _ := ctx.Deadline()
	s := search[[]Owner]{client: c, timeout: time.Until(deadline) / 3}
	s.stagger = min(hedgeDelay, s.timeout/4)
	s.try = func(ctx context.Context, cn *conn) ([]Owner, ClusterState, error) {
		payload, state, err := cn.roundTrip(ctx, op, request)
		if err != nil {
			return nil, state, err
		}
		owners, err := decodeOwners(payload, state, least, count)
		if err != nil {
			return nil, Unavailable, err
		}
		return owners, state, nil
	}
	for {
		c.mu.Lock()
		s.previous = c.conn
		settled := c.settled[group]
		isSettled := time.Now().Before(settled.until)
		isRepeated := c.isSearching && settled.rank > rankNoReply // the last result holds during a new search
		c.mu.Unlock()
		if s.previous.isOpen() {
			o := s.attempt(ctx, s.previous.target, s.previous)
			if o.state == Current || (isSettled || isRepeated) && o.rank() >= max(settled.rank, rankUnavailable) {
				return o.value, o.failure()
			}
		} else if isSettled && settled.err != nil {
			return nil, settled.err
		}
		mustSearch := false
		err := c.mu.await(ctx, func() bool {
			if c.isSearching {
				return false
			}
			mustSearch = c.conn == s.previous && c.settled[group].until.Equal(settled.until)
			c.isSearching = mustSearch
			return true
		})
		if err != nil {
			return nil, c.unlessClosed(fmt.Errorf("%w: %w", ErrUnavailable, err))
		}
		if mustSearch {
			return c.reconnect(ctx, group, &s)
		}
	}
}

// reconnect runs the search of a lookup, and keeps the best connection for the following ones.
func (c *Client) reconnect(ctx context.Context, group string, s *search[[]Owner]) ([]Owner, error) {
	s.timeout = c.options.Timeout
	o := s.run(ctx)
	c.mu.update(func() {
		c.isSearching = false
		// A caller that has given up says nothing about the registries.
		if o.rank() == rankNoReply && ctx.Err() != nil {
			if o.conn != c.conn {
				o.conn.close()
			}
			return
		}
		if o.conn != c.conn {
			c.conn.close()
			c.conn = o.conn
		}
		if len(c.settled) >= maxSettlements {
			clear(c.settled)
		}
		switch o.state {
		case Current:
			delete(c.settled, group)
		case Unavailable:
			c.settled[group] = settlement{o.rank(), o.failure(), time.Now().Add(100 * time.Millisecond)}
		default:
			c.settled[group] = settlement{o.rank(), nil, time.Now().Add(5 * time.Second)}
		}
	})
	return o.value, c.unlessClosed(o.failure())
}
