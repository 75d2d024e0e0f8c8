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
	// Owner has no FencingToken if an option was set.
	Owner
	// Zone is the member's zone, or empty.
	Zone string
	// IsOwner is false if the key is hot, and was spread away from its owner.
	IsOwner bool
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
	// spreader is passed on to the next version of the pool, so that hot keys stay known.
	spreader *ring.Spreader
}

// A poolSet has the pools of one version of a group.
type poolSet struct {
	all   pool
	zones map[string]pool
	// roundSizes[n] counts the zones that have more than n members.
	roundSizes []int
}

// newPoolSet divides a ring by zone. It reuses the spreaders and the unchanged rings of the previous set.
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
	// No lookup can ask for the unnamed zone.
	delete(byZone, "")
	for zone, members := range byZone {
		old := previous.zones[zone]
		// This cannot fail, because a part of a valid ring is valid.
		owners, _ := newOwners(all.placement, members, old.owners)
		set.zones[zone] = pool{owners, cmp.Or(old.spreader, new(ring.Spreader))}
	}
	for zone, old := range previous.zones {
		if old.owners != set.zones[zone].owners {
			old.dropCache()
		}
	}
	return set
}

// find returns the pool of a zone, or that of all members if the zone has none.
func (s *poolSet) find(zone string) pool {
	if zone == "" {
		return s.all
	}
	return cmp.Or(s.zones[zone], s.all)
}

// acrossZones returns the indexes of n members. They are chosen in rounds, each of which takes one member
// from every zone that has one left. The last round takes only the first members that it finds. The size of
// each round is known in advance, so a single walk of the ring fills all of them.
func (s *poolSet) acrossZones(hash uint64, n int) []int {
	result := make([]int, min(n, len(s.all.members)))
	// nextSlot has, for each round, the index in result of its next member.
	nextSlot := []int{0}
	lastRound := 0
	for remaining := len(result); s.roundSizes[lastRound] < remaining; lastRound++ {
		remaining -= s.roundSizes[lastRound]
		nextSlot = append(nextSlot, len(result)-remaining)
	}
	takenByZone := map[string]int{}
	missing := len(result)
	for index := range s.all.ring.Walk(hash) {
		zone := s.all.members[index].zone
		round := takenByZone[zone]
		fitsLastRound := round == lastRound && nextSlot[round] < len(result)
		if round >= lastRound && !fitsLastRound {
			continue
		}
		result[nextSlot[round]] = index
		nextSlot[round]++
		takenByZone[zone]++
		missing--
		if missing == 0 {
			break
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
