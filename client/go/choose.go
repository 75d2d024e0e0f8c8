// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"regfast/internal/ring"
)

// MatchOptions let several members serve one key. Use them for state that any member can rebuild, such
// as a cache. A write must invalidate the copies, or they must expire.
type MatchOptions struct {
	// Zone chooses among the members of this zone, or among all if it has none in the ring.
	Zone string

	// Spread sends a hot key to one of its first owners, preferably one that has been sent little for its
	// weight. Other keys go to their owner.
	Spread bool

	// Cost is the work that this request causes, in any unit from 1 to MaxCost. It needs Spread, and 0
	// means 1.
	Cost int
}

func (o MatchOptions) check() error {
	if o.Cost != 0 && !o.Spread {
		return fmt.Errorf("%w: Cost %d has no effect unless Spread is set too", ErrInvalid, o.Cost)
	}
	if o.Zone != "" && !isZone(o.Zone) {
		return fmt.Errorf("%w: zone %.64q: expected at most %d bytes of UTF-8 without control characters",
			ErrInvalid, o.Zone, maxNameSize)
	}
	return checkRange("Cost", o.Cost, 0, MaxCost)
}

func isZone(name string) bool {
	return len(name) <= maxNameSize && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// A Choice is the member that should serve a request.
type Choice struct {
	Owner          // has no FencingToken if an option was set
	Zone    string // of the member, or empty
	IsOwner bool   // false if the key is hot, and was spread away from its owner
}

// MatchWith is like [Client.Match], with options. The registry finds the hot keys among the lookups of
// its clients, so this also works for a process that makes only a few.
func (c *Client) MatchWith(ctx context.Context, group, key string, options MatchOptions) (Choice, error) {
	err := cmp.Or(options.check(), checkRange("the size of a key", len(key), 0, MaxKeySize-len(options.Zone)))
	if err != nil {
		return Choice{}, err
	}
	if options.Spread {
		options.Cost = max(options.Cost, 1)
	}
	found, err := c.lookup(ctx, query{op: opMatchWith, group: group, count: options.Cost, zone: options.Zone, key: key})
	if err != nil {
		return Choice{}, err
	}
	return Choice{found.owner, found.zone, found.isOwner}, nil
}

// MatchWith is like [Watch.Match], with options. The client finds the hot keys among its own lookups,
// which takes some thousands of them. Spreading holds a lock of the group or zone for a moment.
func (w *Watch) MatchWith(ctx context.Context, key string, options MatchOptions) (Choice, error) {
	if err := options.check(); err != nil {
		return Choice{}, err
	}
	v, err := w.await(ctx)
	if err != nil {
		return Choice{}, err
	}
	s := v.snapshot
	switch {
	case len(s.owners.members) == 0:
		return Choice{}, s.emptyRing()
	case s.owners.ring == nil:
		return w.replica.client.MatchWith(ctx, s.Group, key, options)
	case options == MatchOptions{}:
		m := s.owners.of(key)
		return Choice{Owner{m.ID, m.Addr, s.FencingToken, v.state}, m.zone, true}, nil
	}
	p := w.replica.pools.of(s.owners).find(options.Zone)
	hash := p.ring.Hash(key)
	owner := p.ring.Owner(hash)
	chosen := owner
	if options.Spread {
		// The expiry advances with each heartbeat, and is much cheaper than the clock.
		chosen = p.spreader.Choose(p.ring, hash, owner, max(options.Cost, 1), v.expiry)
	}
	m := p.members[chosen]
	return Choice{Owner{m.ID, m.Addr, 0, v.state}, m.zone, chosen == owner}, nil
}

// A pool has the members among which a lookup chooses: those of a zone, or all. In v2 and crc32 a
// member's points do not depend on the others, so a zone can have a ring of its own.
type pool struct {
	*owners
	spreader *ring.Spreader // is passed on to the next version
}

// A poolSet has the pools of one version of a group.
type poolSet struct {
	all        pool
	zones      map[string]pool
	roundSizes []int // element n counts the zones that have more than n members
}

func newPoolSet(all *owners, previous *poolSet) *poolSet {
	set := &poolSet{
		all:        pool{all, cmp.Or(previous.all.spreader, new(ring.Spreader))},
		zones:      map[string]pool{},
		roundSizes: make([]int, len(all.members)),
	}
	byZone := map[string][]*Member{}
	for _, m := range all.members {
		set.roundSizes[len(byZone[m.zone])]++
		byZone[m.zone] = append(byZone[m.zone], m)
	}
	delete(byZone, "") // no lookup can name it
	for zone, members := range byZone {
		old := previous.zones[zone]
		owners, _ := newOwners(all.placement, members, old.owners) // a part of a valid ring is valid
		set.zones[zone] = pool{owners, cmp.Or(old.spreader, new(ring.Spreader))}
	}
	for zone, old := range previous.zones {
		if old.owners != set.zones[zone].owners {
			old.dropCache()
		}
	}
	return set
}

func (s *poolSet) find(zone string) pool {
	if zone == "" {
		return s.all
	}
	return cmp.Or(s.zones[zone], s.all)
}

// acrossZones returns the indexes of n members. Every zone gives one for each full round, and the first
// zones that offer one more give that too. So a single walk finds the members of all rounds.
func (s *poolSet) acrossZones(hash uint64, n int) []int {
	result := make([]int, min(n, len(s.all.members)))
	rounds, extra, next := 0, len(result), []int{0} // next is the index in result for each round
	for ; s.roundSizes[rounds] < extra; rounds++ {
		extra -= s.roundSizes[rounds]
		next = append(next, len(result)-extra)
	}
	taken, missing := map[string]int{}, len(result)
	for index := range s.all.ring.Walk(hash) {
		zone := s.all.members[index].zone
		if round := taken[zone]; round < rounds || round == rounds && next[round] < len(result) {
			result[next[round]] = index
			next[round]++
			taken[zone]++
			if missing--; missing == 0 {
				break
			}
		}
	}
	return result
}

// A poolCache builds the pools of a version when a lookup first needs them.
type poolCache struct {
	mu     sync.Mutex
	latest atomic.Pointer[poolSet]
}

func (c *poolCache) of(all *owners) *poolSet {
	if set := c.latest.Load(); set != nil && set.all.owners == all {
		return set
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if set := cmp.Or(c.latest.Load(), new(poolSet)); set.all.owners != all {
		c.latest.Store(newPoolSet(all, set))
	}
	return c.latest.Load()
}
