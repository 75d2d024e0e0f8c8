// SPDX-License-Identifier: MIT

// Package recipes lets go-redis, gomemcache and groupcache find owners with regfast. Copy the file that
// you need: this package is not a stable interface. docs/guides/go-caches.md shows the same code.
package recipes

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"regfast"
)

// NewRing returns a ring whose shards follow the group until the watch is closed.
// ctx limits the wait for the first copy.
func NewRing(ctx context.Context, watch *regfast.Watch, options redis.RingOptions) (*redis.Ring, error) {
	first, err := watch.Next(ctx, nil)
	if err != nil {
		return nil, err
	}
	var current atomic.Pointer[regfast.Snapshot]
	current.Store(first)
	options.Addrs = shardsOf(first)
	options.NewConsistentHash = func(live []string) redis.ConsistentHash {
		return shardPicker{current.Load(), live}
	}
	ring := redis.NewRing(&options)
	go func() {
		for changed := watch.Changed(); watch.Snapshot() != nil; changed = watch.Changed() {
			if s := watch.Snapshot(); s != nil && s != current.Load() {
				current.Store(s)
				ring.SetAddrs(shardsOf(s))
			}
			<-changed
		}
	}()
	return ring, nil
}

// shardsOf includes members that drain, so that their commands can finish.
func shardsOf(s *regfast.Snapshot) map[string]string {
	shards := map[string]string{}
	for _, m := range s.Members {
		if m.State != "left" && m.State != "failed" {
			shards[m.Addr] = m.Addr
		}
	}
	return shards
}

type shardPicker struct {
	snapshot *regfast.Snapshot
	live     []string
}

func (p shardPicker) Get(key string) string {
	owner, err := p.snapshot.Match(key)
	if err != nil || !slices.Contains(p.live, owner.Addr) {
		// The command fails, instead of going to another shard.
		return ""
	}
	return owner.Addr
}
