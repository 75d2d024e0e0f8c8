// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// After maxNameWait at the latest, a DNS lookup counts as slow.
const maxNameWait = 500 * time.Millisecond

// names has the latest DNS lookup for each host name of a registry. A lookup outlives the attempt that has started it.
type names struct {
	mu      sync.Mutex
	lookups map[string]*nameLookup
}

type nameLookup struct {
	started time.Time
	// previous has the addresses of the last answer before this lookup.
	previous []net.IPAddr
	// done is closed when ips and err are set. After a failure, ips has the previous addresses.
	done chan struct{}
	ips  []net.IPAddr
	err  error
}

func (l *nameLookup) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// wait returns the answer. It returns the previous addresses, if there are any, once the lookup has failed or has
// taken longer than limit.
func (l *nameLookup) wait(ctx context.Context, limit time.Duration) ([]net.IPAddr, error) {
	var slow <-chan time.Time
	if len(l.previous) > 0 {
		slow = time.After(limit - time.Since(l.started))
	}
	select {
	case <-l.done:
		if len(l.ips) == 0 {
			return nil, l.err
		}
		return l.ips, nil
	case <-slow:
		return l.previous, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("name not resolved in time; check the DNS servers, raise the timeout, or use an IP address: %w", ctx.Err())
	}
}

// lookUpName returns the running lookup of a name, or starts one. The caller is one of the client's tasks.
func (c *Client) lookUpName(host string) *nameLookup {
	c.names.mu.Lock()
	defer c.names.mu.Unlock()
	last := c.names.lookups[host]
	if last != nil && !last.isDone() {
		return last
	}
	l := &nameLookup{started: time.Now(), done: make(chan struct{})}
	if last != nil {
		l.previous = last.ips
	} else {
		c.forgetUnusedNames()
	}
	c.names.lookups[host] = l
	c.tasks.Go(func() {
		defer close(l.done)
		// Unlike LookupHost, this returns when the client is closed, even if the name server is silent.
		l.ips, l.err = net.DefaultResolver.LookupIPAddr(c.ctx, host)
		if l.err != nil {
			l.ips = l.previous
		}
	})
	return l
}

// forgetUnusedNames drops the names of registries that are no longer listed. The caller holds names.mu.
func (c *Client) forgetUnusedNames() {
	targets := c.registries.candidates(nil)
	maps.DeleteFunc(c.names.lookups, func(name string, l *nameLookup) bool {
		return l.isDone() && !slices.ContainsFunc(targets, func(t target) bool {
			host, _, _ := net.SplitHostPort(t.addr)
			return host == name
		})
	})
}

// shufflePreferred returns the addresses in the preferred network in random order, and then the others. The former
// have the same source address as the first one that has a route. A member advertises its source address, so chance
// must not choose among networks.
func shufflePreferred(ips []net.IPAddr) []net.IPAddr {
	var preferred netip.Addr
	var shuffled, fallbacks []net.IPAddr
	for _, ip := range ips {
		// Without its zone, an IPv6 link-local address has no route. A member could not advertise that source.
		source := sourceToward(ipOf(ip.IP))
		preferred = cmp.Or(preferred, source)
		if source.IsValid() && source == preferred {
			shuffled = slices.Insert(shuffled, rand.IntN(len(shuffled)+1), ip)
		} else {
			fallbacks = append(fallbacks, ip)
		}
	}
	return append(shuffled, fallbacks...)
}

// resolve returns a target for each address of a host name, in the order in which to try them. It returns nil if t
// has an IP address. ctx has a deadline.
func (c *Client) resolve(ctx context.Context, t target) ([]target, error) {
	if _, err := netip.ParseAddrPort(t.addr); err == nil {
		return nil, nil
	}
	// parseTarget has validated the address.
	host, port, _ := net.SplitHostPort(t.addr)
	deadline, _ := ctx.Deadline()
	ips, err := c.lookUpName(host).wait(ctx, min(maxNameWait, time.Until(deadline)/4))
	ips = ips[:min(len(ips), maxGiven)]
	if !c.registries.inOrder {
		ips = shufflePreferred(ips)
	}
	var targets []target
	for _, ip := range ips {
		t.addr = net.JoinHostPort(ip.String(), port)
		targets = append(targets, t)
	}
	return targets, err
}
