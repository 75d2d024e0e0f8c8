// SPDX-License-Identifier: MIT

package regfastgrpc_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

var (
	minCalls = flag.Int64("calls", 5000, "the least number of calls during the rolling restart")
	maxLag   = flag.Duration("lag", 3*time.Second, "how long after a change a former owner may serve a key")
)

// An epoch has the owners' addresses for one membership, as a registry has computed them. It starts
// when the test asks for the change, which is before any registry knows of it.
type epoch struct {
	start  time.Time
	owners []regfast.Owner
}

type served struct {
	key        int
	addr       string
	start, end time.Time
}

// lag returns for how long the member had no longer been the owner when the call started.
func (s served) lag(epochs []epoch) time.Duration {
	for i, e := range slices.Backward(epochs) {
		if e.start.Before(s.end) && e.owners[s.key].Addr == s.addr {
			if i == len(epochs)-1 {
				return 0
			}
			return s.start.Sub(epochs[i+1].start)
		}
	}
	return time.Hour // it has never been the owner
}

func TestRollingRestartOfMembersAndRegistries(t *testing.T) {
	ctx, cluster := begin(t), StartSecure(t, 3)
	ids, keys := []string{"a", "b", "c", "d", "e"}, make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("key-", i)
	}
	observer, members := cluster.Client(), map[string]member{}
	start := func(id string) {
		members[id] = serve(t, cluster.Client(), regfast.Service{
			ID: id, TTL: 9 * time.Second, DrainDelay: 300 * time.Millisecond, StartUnhealthy: true})
		Check(members[id].Wait(ctx))
	}
	var epochs []epoch
	change := func(size int, apply func()) {
		e := epoch{start: time.Now()}
		apply()
		Until(t, fmt.Sprint("a current registry has ", size, " owners"), func() bool {
			e.owners, _ = observer.MatchMany(ctx, "web", keys)
			distinct := map[string]bool{}
			for _, owner := range e.owners {
				distinct[owner.ID] = true
			}
			return len(distinct) == size && e.owners[0].State == regfast.Current
		})
		epochs = append(epochs, e)
	}
	change(5, func() {
		for _, id := range ids {
			start(id)
			members[id].SetHealth(nil)
		}
	})

	var count atomic.Int64
	var callers sync.WaitGroup
	defer callers.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	conn, results := dial(t, cluster.Client()), make([][]served, 8)
	for i := range results {
		callers.Go(func() {
			for running.Err() == nil {
				key, begun := int(count.Add(1))%len(keys), time.Now()
				if addr, err := call(ctx, conn, keys[key]); err != nil {
					t.Error("a call has failed:", err)
				} else {
					results[i] = append(results[i], served{key, addr, begun, time.Now()})
				}
				time.Sleep(80 * time.Second / time.Duration(*minCalls)) // spreads them over ten seconds
			}
		})
	}
	for i, id := range ids {
		Until(t, "enough calls are made", func() bool { return count.Load() >= *minCalls*int64(i+1)/5 })
		if i < len(cluster.Addrs) {
			cluster.Signal(i, syscall.SIGTERM)
		}
		change(4, func() { Check(members[id].Shutdown(ctx)) })
		members[id].server.GracefulStop()
		if i < len(cluster.Addrs) {
			cluster.Launch(i)
		}
		start(id)
		change(5, func() { members[id].SetHealth(nil) })
		cluster.AwaitCurrent()
	}
	time.Sleep(300 * time.Millisecond) // for calls after the last change
	stop()
	callers.Wait()

	var worst time.Duration
	for _, s := range slices.Concat(results...) {
		worst = max(worst, s.lag(epochs))
	}
	t.Logf("%d calls; the last one that a former owner served began %v after the change", count.Load(), worst)
	if worst > *maxLag {
		t.Error("want at most", *maxLag)
	}
}
