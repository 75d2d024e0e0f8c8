// SPDX-License-Identifier: MIT

package regfast_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func operate(t *testing.T, cluster *Cluster, args ...string) {
	t.Helper()
	if output, err := Command("regfast", append([]string{"-s", cluster.Addrs[0]}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestRebalancingOptionsAreChecked(t *testing.T) {
	client := Must(regfast.NewClient(registries, nil))
	defer client.Close()
	for text, s := range map[string]regfast.Service{
		"unless Rebalance is set": {RebalanceHold: time.Minute},
		"needs v2":                {Rebalance: true, Placement: "crc32"},
		"at most 4000":            {Rebalance: true, Weight: 4001},
		"LoadInterval is 1ms":     {LoadInterval: time.Millisecond},
	} {
		s.Group, s.ID, s.Addr = "web", "a", ":1"
		if err := errOf(client.Register(s)); !errors.Is(err, regfast.ErrInvalid) || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestMiddlewareReportsTheLoad(t *testing.T) {
	s := newSite(t)
	s.serveAs(regfast.Service{ID: "a", LoadInterval: 10 * time.Millisecond}, echo("a"))
	s.await("a", func(m *regfast.Member) bool { return m.Load == 0 })
	s.await("a", func(m *regfast.Member) bool { return s.fetch(s.request("GET", "key", nil)) == "a" && m.Load > 1 })
	s.await("a", func(m *regfast.Member) bool { return m.Load == 1 })
}

func TestEntriesFollowAPinAndDisabledPoints(t *testing.T) {
	ctx, cluster, s := begin(t), Start(t, 1, "-data-dir", t.TempDir()), service("a")
	s.Rebalance, s.LoadInterval, s.RebalanceHold = true, 50*time.Millisecond, 50*time.Millisecond
	a := startKeeper(t, cluster.Client(), s, nil)
	entries := a.fill(ctx, t)
	s.ID = "b"
	b := startKeeper(t, cluster.Client(), s, nil)
	Until(t, "b has its keys", func() bool { return b.HandoverStats().Received == 1 && len(a.all())+len(b.all()) == len(entries) })
	plain, busy := b.all(), slices.Sorted(maps.Keys(a.all()))
	awaitEntries := func(want map[string][]string) {
		t.Helper()
		Until(t, "b has the entries", func() bool { return maps.EqualFunc(b.all(), want, slices.Equal) })
	}

	operate(t, cluster, "pin", "web", busy[0], "b")
	pinned := maps.Clone(plain)
	pinned[busy[0]] = entries[busy[0]]
	awaitEntries(pinned)
	operate(t, cluster, "unpin", "web", busy[0])
	awaitEntries(plain)

	Until(t, "a gives keys away", func() bool {
		for _, key := range busy {
			a.Served(key, 1000)
		}
		return b.HandoverStats().Received > 2 && len(b.all()) > len(plain)
	})
	operate(t, cluster, "rebalancing", "web", "off")
	awaitEntries(plain)
	Check(b.Shutdown(ctx))
	a.awaitAll(ctx, t)
	a.want(t, entries)
}

func TestSlowStartFollowsAnOperatorsWeight(t *testing.T) {
	ctx, cluster, s := begin(t), Start(t, 1, "-data-dir", t.TempDir()), service("new")
	client := cluster.Client()
	join(ctx, client, service("old"))
	watch := Must(client.Watch("web"))
	AwaitRing(t, watch, "old")
	operate(t, cluster, "pin", "web", "key", "old")
	s.SlowStart = time.Hour
	member := join(ctx, client, s)
	AwaitRing(t, watch, "new", "old")
	operate(t, cluster, "weight", "web", "new", "3000")
	for _, want := range []int{300, 3000} {
		Until(t, "the weight is listed", func() bool {
			m := watch.Snapshot().Member("new")
			return m.Weight == want && m.MarkedWeight == 3000
		})
		Check(member.SetWeight(ctx, 1000))
	}
}
