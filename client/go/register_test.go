// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestHealthDrainAndLeave(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	watch := Must(client.Watch("web"))
	join(ctx, client, service("b"))
	a := join(ctx, client, regfast.Service{Group: "web", ID: "a", Addr: "[::]:80", StartUnhealthy: true, DrainDelay: time.Hour})
	await := func(want string) {
		t.Helper()
		Until(t, "the member is "+want, func() bool {
			m := Must(watch.Next(ctx, nil)).Member("a")
			return m != nil && m.Addr == "127.0.0.1:80" &&
				strings.TrimSpace(fmt.Sprintln(m.State, m.InRing, m.Failure, m.Output)) == want
		})
	}
	a.SetHealth(errors.New("warming\nup\xff"))
	await("alive false never_passed warming up")
	a.SetHealth(nil)
	await("alive true")
	a.SetHealth(context.DeadlineExceeded)
	await("alive false timeout context deadline exceeded")
	a.SetHealth(nil)

	draining, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() { result <- a.Shutdown(draining) }()
	await("draining false")
	cancel()
	wantError(t, <-result, context.Canceled)
	await("left false")
	wantError(t, a.SetWeight(ctx, 1), regfast.ErrClosed)
}

func TestShutdownDrainsAfterALostLease(t *testing.T) {
	ctx, cluster, s := begin(t), Start(t, 1), service("a")
	s.TTL, s.DrainDelay = 3*time.Second, time.Hour
	a := join(ctx, cluster.Client(), s)
	watch := Must(a.Watch())
	AwaitRing(t, watch, "a")
	cluster.Signal(0, syscall.SIGKILL)
	awaitError(t, a.Err, regfast.ErrLeaseLost)

	draining, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- a.Shutdown(draining) }()
	cluster.Launch(0)
	Until(t, "the member drains", func() bool {
		m := a.Member()
		return m != nil && m.State == "draining"
	})
	cancel()
	wantError(t, <-result, context.Canceled)
}

func TestStandbyAndDeletion(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	client := cluster.Client()
	old := join(ctx, client, service("a"))
	watch, tracker := Must(old.Watch()), Must(old.Track())
	AwaitRing(t, watch, "a")
	successor := join(ctx, client, service("a"))
	for !Must(tracker.Next(ctx)).IsLost("key") {
	}
	if Must(old.Ownership(ctx, "key")).Mine || !Must(successor.Ownership(ctx, "key")).Mine {
		t.Error("the key has not moved to the successor")
	}
	awaitError(t, old.Err, regfast.ErrStandby)

	url := fmt.Sprintf("http://%s/v1/groups/web/members/a?instance=%d", cluster.Addrs[0], watch.Snapshot().Members[0].Instance)
	Must(http.DefaultClient.Do(Must(http.NewRequest("DELETE", url, nil)))).Body.Close()
	wantError(t, successor.SetWeight(ctx, 5), regfast.ErrDeleted)
	Check(old.Wait(ctx))
}

func TestWeightAboveTheQuota(t *testing.T) {
	ctx, cluster := begin(t), StartSecure(t, 1)
	cluster.Secure("token", "small", "register:*", "points=2000")
	cluster.Signal(0, syscall.SIGHUP)
	cluster.Options.TokenFile = cluster.Dir + "/small.token"
	cluster.AwaitCurrent()
	a := join(ctx, cluster.Client(), service("a"))
	wantError(t, a.SetWeight(ctx, 5000), regfast.ErrLimit)
	wantError(t, a.Err(), regfast.ErrLimit)
	wantError(t, a.Wait(ctx), regfast.ErrLimit)
	Check(a.SetWeight(ctx, 1500))
	Check(a.Err())
	wantError(t, errOf(a.Ownership(ctx, "key")), regfast.ErrDenied)
}

func TestRegistryRejectsTheFields(t *testing.T) {
	ctx, s := begin(t), service("a")
	s.Placement = "unknown"
	wantError(t, Must(Start(t, 1).Client().Register(s)).Wait(ctx), regfast.ErrInvalid)
}

func TestTrackerReportsExactlyTheMovedKeys(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"v2", "crc32"} {
		t.Run(placement, func(t *testing.T) {
			ctx, client := begin(t), Start(t, 1, "-placement", placement).Client()
			watch := Must(client.Watch("web"))
			tracker, unread := watch.Track("a"), watch.Track("a")
			owned, everLost := map[string]bool{}, map[string]bool{}
			check := func(ids ...string) *regfast.Moves {
				AwaitRing(t, watch, ids...)
				moves := Must(tracker.Poll())
				for i, key := range keys(500) {
					mine := Must(watch.Ownership(ctx, "a", key)).Mine
					if moves.IsLost(key) != (owned[key] && !mine) || moves.IsGained(key) != (mine && !owned[key]) {
						t.Fatalf("ring %v: wrong move of key %d", ids, i)
					}
					owned[key], everLost[key] = mine, everLost[key] || moves.IsLost(key)
				}
				return moves
			}
			join(ctx, client, service("a"))
			check("a")
			b := join(ctx, client, service("b"))
			if lost := check("a", "b").Lost; len(lost) != 1 || lost[0].ID != "b" || lost[0].Share < 0.3 || lost[0].Share > 0.7 {
				t.Errorf("got %v, want about half of the keys to go to b", lost)
			}
			c := join(ctx, client, service("0"))
			check("0", "a", "b")
			Check(b.Close())
			check("0", "a")
			moves := Must(unread.Poll())
			for key, want := range everLost {
				if moves.IsLost(key) != want {
					t.Fatalf("merged moves: key %.10q: want %v", key, want)
				}
			}

			for weight := 1; weight <= 70; weight++ {
				Check(c.SetWeight(ctx, weight))
				Until(t, "the weight is seen", func() bool { return watch.Snapshot().Members[0].Weight == weight })
			}
			if lost := Must(unread.Poll()).Lost; len(lost) != 1 || lost[0] != (regfast.Move{Share: 1}) {
				t.Errorf("after an overflow: got %v, want all keys", lost)
			}
		})
	}
}

func TestHandoverKeepsEveryEntry(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	watch := Must(cluster.Client().Watch("web"))
	var mu sync.Mutex
	members, entries := map[string]*regfast.Registration{}, map[string]map[string]bool{}
	start := func(id string) {
		s, hasFailed := service(id), false
		s.HandoverTimeout = time.Hour
		s.Handover = func(_ context.Context, transfer *regfast.Transfer) error {
			mu.Lock()
			defer mu.Unlock()
			if !hasFailed {
				hasFailed = true
				return errors.New("the first attempt fails")
			}
			for key := range entries[id] {
				if transfer.Includes(key) {
					entries[transfer.ID][key] = true
				}
			}
			members[transfer.ID].HandoverReceived(id)
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		members[id], entries[id] = Must(cluster.Client().Register(s)), map[string]bool{}
	}
	check := func(ids ...string) {
		AwaitRing(t, watch, ids...)
		mu.Lock()
		defer mu.Unlock()
		count := 0
		for id, own := range entries {
			maps.DeleteFunc(own, func(key string, _ bool) bool { return Must(watch.Match(ctx, key)).ID != id })
			count += len(own)
		}
		if count != 500 {
			t.Fatalf("ring %v: %d of 500 entries are at their owners", ids, count)
		}
	}
	start("a")
	for _, key := range keys(500) {
		entries["a"][key] = true
	}
	check("a")
	start("b")
	check("a", "b")
	start("c")
	check("a", "b", "c")
	Check(members["b"].SetWeight(ctx, 2500))
	Until(t, "the weight is seen", func() bool { return watch.Snapshot().Member("b").Weight == 2500 })
	check("a", "b", "c")
	Check(members["a"].Shutdown(ctx))
	check("b", "c")
	start("a")
	check("a", "b", "c")
}

func TestHandoverEndsAtItsTimeout(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	watch := Must(client.Watch("web"))
	start := func(id string, timeout time.Duration) *regfast.Registration {
		s := service(id)
		s.HandoverTimeout = timeout
		s.Handover = func(ctx context.Context, _ *regfast.Transfer) error {
			<-ctx.Done()
			return ctx.Err()
		}
		return join(ctx, client, s)
	}
	a := start("a", 200*time.Millisecond)
	AwaitRing(t, watch, "a")
	start("b", 200*time.Millisecond)
	AwaitRing(t, watch, "a", "b")
	Check(a.Shutdown(ctx))
	AwaitRing(t, watch, "b")

	c := start("c", time.Hour)
	Until(t, "c has announced its weight", func() bool {
		m := watch.Snapshot().Member("c")
		return m != nil && m.NextWeight == 1000
	})
	ended, cancel := context.WithCancel(ctx)
	cancel()
	wantError(t, c.SetWeight(ended, 5), context.Canceled) // and the join goes on
	announced := watch.Snapshot()
	c.HandoverReceived("b")
	AwaitRing(t, watch, "b", "c")
	for i, key := range keys(100) {
		if Must(announced.NextOwner(key)).ID != Must(watch.Match(ctx, key)).ID {
			t.Fatalf("key %d has not moved to its next owner", i)
		}
	}
	Check(start("d", time.Hour).Shutdown(ctx)) // while it still waits for transfers
}

func TestJoinerKeepsWaitingAtARestartedRegistry(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	owner, joiner := service("a"), service("b")
	owner.TTL = 6 * time.Second // the restarted registry is stale for this long
	joiner.TTL, joiner.HandoverTimeout = 3*time.Second, time.Hour
	joiner.Handover = func(context.Context, *regfast.Transfer) error { return nil }
	client := cluster.Client()
	a, watch := join(ctx, client, owner), Must(client.Watch("web"))
	AwaitRing(t, watch, "a")
	b := join(ctx, client, joiner)

	cluster.Signal(0, syscall.SIGKILL)
	wantError(t, a.Close(), regfast.ErrUnavailable)
	awaitError(t, b.Err, regfast.ErrLeaseLost)
	cluster.Launch(0)
	Until(t, "only the joiner is listed", func() bool { return watch.Snapshot().Member("a") == nil })
	time.Sleep(200 * time.Millisecond) // in which it must not take its weight
	join(ctx, client, owner)
	AwaitRing(t, watch, "a")
	b.HandoverReceived("a")
	AwaitRing(t, watch, "a", "b")
}
