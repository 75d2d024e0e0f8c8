// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestLocalLookupsAgreeWithTheRegistry(t *testing.T) {
	t.Parallel()
	for placement, weights := range map[string][]int{
		"v2": {1000, 1, 300, 65535, 2500}, "crc32": {1000, 1, 300, 10000, 2500}, "nginx": {1, 2, 3, 1, 1},
	} {
		t.Run(placement, func(t *testing.T) {
			ctx, client := begin(t), Start(t, 1).Client()
			watch := Must(client.Watch("web"))
			var members []*regfast.Registration
			for i, id := range []string{"c", "1x", "x", "a", "grün"} {
				s := service(id)
				s.Placement, s.Weight = placement, weights[i]
				members = append(members, join(ctx, client, s))
			}
			Check(members[0].Close())
			AwaitRing(t, watch, "1x", "a", "grün", "x")
			Until(t, "the registry has built the ring", func() bool {
				owners := Must(client.Owners(ctx, "web", "", 9))
				return len(owners) == 4 && !slices.ContainsFunc(owners, func(o regfast.Owner) bool { return o.ID == "c" })
			})
			same := func(a, b regfast.Owner) bool { return a.ID == b.ID && a.Addr == b.Addr }
			keys := keys(1500)
			for i, want := range Must(client.MatchMany(ctx, "web", keys)) {
				if got := Must(watch.Match(ctx, keys[i])); !same(got, want) {
					t.Fatalf("key %d: got %v, want %v", i, got, want)
				}
			}
			for i, key := range keys[:30] {
				got, want := Must(watch.Owners(ctx, key, 1+i%5)), Must(client.Owners(ctx, "web", key, 1+i%5))
				if !slices.EqualFunc(got, want, same) {
					t.Fatalf("key %d: got %v, want %v", i, got, want)
				}
			}
		})
	}
}

func TestUnknownGroup(t *testing.T) {
	ctx, client := begin(t), Start(t, 1, "-allow-leases=false").Client()
	awaitError(t, func() error { return errOf(client.Match(ctx, "web", "a")) }, regfast.ErrNotFound)
	wantError(t, errOf(Must(client.Watch("web")).Match(ctx, "a")), regfast.ErrNotFound)
	wantError(t, errOf(client.Members(ctx, "web")), regfast.ErrNotFound)
	wantError(t, Must(client.Register(service("a"))).Wait(ctx), regfast.ErrDenied)
}

func TestSnapshotOfSeveralPages(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	for i := range 40 {
		s := service(fmt.Sprint(i))
		s.Meta = map[string]string{"a": "b=c", "a-": strings.Repeat("v", 4000)}
		join(ctx, client, s)
	}
	Until(t, "all are listed", func() bool {
		members, _ := client.Members(ctx, "web")
		return len(members) == 40 && members[39].Meta["a"] == "b=c" && members[39].TTL == 30*time.Second
	})
}

func TestInvalidArguments(t *testing.T) {
	for _, o := range []regfast.Options{
		{CAFile: "missing"}, {CAFile: "go.mod"}, {TokenFile: "go.mod"}, {TokenFile: "rft_secret"},
		{Token: "a", TokenFile: "b"}, {Token: "rft_secret\n"}, {ServerName: "a"}, {Timeout: -1},
	} {
		_, err := regfast.NewClient("a", &o)
		if !errors.Is(err, regfast.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: got %v", o, err)
		}
	}
	ctx, client := t.Context(), Must(regfast.NewClient("[::1]:1, a", nil))
	defer client.Close()
	wantError(t, errOf(client.Watch("")), regfast.ErrInvalid)
	wantError(t, errOf(client.Match(ctx, strings.Repeat("g", 256), "")), regfast.ErrInvalid)
	wantError(t, errOf(client.Match(ctx, "g", strings.Repeat("k", regfast.MaxKeySize+1))), regfast.ErrInvalid)
	wantError(t, errOf(client.Owners(ctx, "g", "", 0)), regfast.ErrInvalid)
	for _, s := range []regfast.Service{
		{}, {Addr: "a"}, {Addr: ":0"}, {Addr: ":1", Weight: 65536}, {Addr: ":1", TTL: 30},
		{Addr: ":1", Meta: map[string]string{"a": "b\nc=d"}}, {Addr: ":1", Meta: map[string]string{"next-weight": "1"}},
	} {
		s.Group, s.ID = "web", "a"
		wantError(t, errOf(client.Register(s)), regfast.ErrInvalid)
	}
	t.Setenv("REGFAST_CA", "")
	wantError(t, errOf(regfast.NewClient("a", nil)), regfast.ErrInvalid)
}

func TestFailoverToLearnedRegistries(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		t.Run(signal.String(), func(t *testing.T) {
			ctx, cluster := begin(t), Start(t, 3)
			client := cluster.Client(cluster.Addrs[0])
			s := service("a")
			s.TTL = 9 * time.Second // for so long, a new cluster is stale
			watch, a := Must(client.Watch("web")), join(ctx, client, s)
			Until(t, "the copy is current", func() bool { return watch.State() == regfast.Current })
			AwaitRing(t, watch, "a")
			Must(client.Match(ctx, "web", "key"))
			tracker := watch.Track("a")

			cluster.Signal(0, signal)
			var callers sync.WaitGroup
			for range 50 {
				callers.Go(func() { wantError(t, errOf(client.Match(ctx, "web", "key")), nil) })
			}
			Check(a.SetWeight(ctx, 7))
			callers.Wait()
			Until(t, "the watch has moved", func() bool { return watch.Snapshot().Members[0].Weight == 7 })
			if moves := Must(tracker.Poll()); moves.Lost != nil {
				t.Errorf("the failover has moved keys: %v", moves.Lost)
			}
		})
	}
}

func TestHostNameAndSilentAddress(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	silent := Must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	cluster.Options.InOrder = true
	client := cluster.Client(fmt.Sprint("localhost:", silent.Addr().(*net.TCPAddr).Port), "localhost:1", cluster.Addrs[0])
	join(ctx, client, service("a"))
	AwaitRing(t, Must(client.Watch("web")), "a")
	Must(client.Match(ctx, "web", "key"))
}

func TestCallersWithShortDeadlinesFailOver(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	other := Start(t, 1)
	cluster.Options.InOrder = true
	client := cluster.Client(cluster.Addrs[0], other.Addrs[0])
	Must(client.Match(ctx, "registry-group", ""))
	cluster.Signal(0, syscall.SIGSTOP)
	Until(t, "a call succeeds", func() bool {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		return errOf(client.Match(ctx, "registry-group", "")) == nil
	})
}

func TestOutageOfTheOnlyRegistry(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	cluster.Options.StaleAfter = time.Second
	client, s := cluster.Client(), service("a")
	s.TTL = 3 * time.Second
	a, watch := join(ctx, client, s), Must(client.Watch("web"))
	AwaitRing(t, watch, "a")
	tracker := watch.Track("a")

	cluster.Signal(0, syscall.SIGKILL)
	awaitError(t, a.Err, regfast.ErrLeaseLost)
	for Must(tracker.Next(ctx)).State != regfast.Stale {
	}
	if o := Must(a.Ownership(ctx, "key")); !o.Mine || o.State != regfast.Stale {
		t.Errorf("got %+v, want a stale answer", o)
	}
	wantError(t, errOf(client.Match(ctx, "web", "key")), regfast.ErrUnavailable)

	cluster.Launch(0)
	Check(a.Wait(ctx))
	for !Must(tracker.Next(ctx)).WasStale {
	}
	AwaitRing(t, watch, "a")
	awaitError(t, func() error { return errOf(client.Match(ctx, "web", "key")) }, nil)
}

func TestRegistryThatHasNeverMetTheGroup(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1, "-allow-leases=false")
	register := func(id string) (kill func()) {
		member := Command("regfast", "register", "-check", "none", "-group", "web", "-id", id, "-addr", "127.0.0.1:1",
			"-bind", NewIP()+":0", "-registries", cluster.Gossip[0])
		Check(member.Start())
		return func() {
			member.Process.Kill()
			member.Wait()
		}
	}
	kill := register("a")
	client := cluster.Client()
	watch := Must(client.Watch("web"))
	AwaitRing(t, watch, "a")
	cluster.Signal(0, syscall.SIGKILL)
	kill()
	cluster.Launch(0)
	awaitError(t, func() error { return errOf(client.Match(ctx, "web", "key")) }, regfast.ErrNotFound)
	Until(t, "the update is refused", func() bool { return strings.Contains(fmt.Sprint(watch.Err()), "not synchronized") })
	if owner := Must(watch.Match(ctx, "key")); owner.State != regfast.Stale {
		t.Errorf("got %+v, want a stale answer", owner)
	}
	defer register("b")()
	AwaitRing(t, watch, "b")
}

func TestSurvivorIsUsedUntilAnotherRegistryIsCurrent(t *testing.T) {
	ctx, cluster, other := begin(t), Start(t, 2), Start(t, 1)
	other.Signal(0, syscall.SIGKILL)
	client, s := cluster.Client(cluster.Addrs[0], other.Addrs[0]), service("a")
	s.TTL = 3 * time.Second
	join(ctx, client, s)
	watch := Must(client.Watch("web"))
	awaitState := func(want regfast.ClusterState) {
		Until(t, "all answers are "+want.String(), func() bool {
			local, _ := watch.Match(ctx, "key")
			remote, _ := client.Match(ctx, "web", "key")
			return local.State == want && remote.State == want
		})
	}
	cluster.Signal(1, syscall.SIGKILL)
	awaitState(regfast.Alone)
	other.Launch(0)
	awaitState(regfast.Current)
}

func TestRefusals(t *testing.T) {
	ctx, cluster, foreign := begin(t), StartSecure(t, 1), StartSecure(t, 1)
	ca, token := cluster.Options.CAFile, cluster.Options.TokenFile
	for options, want := range map[regfast.Options]error{
		{}:                           regfast.ErrDenied,
		{CAFile: ca}:                 regfast.ErrUnauthenticated,
		{CAFile: ca, Token: "wrong"}: regfast.ErrUnauthenticated,
		{CAFile: ca, TokenFile: token, ServerName: "other"}: regfast.ErrTLS,
		{CAFile: foreign.Options.CAFile, TokenFile: token}:  regfast.ErrTLS,
	} {
		options.Timeout, options.Logger = Timeout, cluster.Options.Logger
		cluster.Options = options
		client := cluster.Client()
		wantError(t, errOf(client.Match(ctx, "web", "")), want)
		wantError(t, errOf(Must(client.Watch("web")).Match(ctx, "")), want)
		wantError(t, Must(client.Register(service("a"))).Wait(ctx), want)
		wantError(t, client.Close(), nil)
	}
}

func TestTokenIsReplacedAndRevoked(t *testing.T) {
	ctx, cluster := begin(t), StartSecure(t, 1)
	cluster.Options.TokenFile = t.TempDir() + "/token"
	copyFile(cluster.Options.TokenFile, cluster.Dir+"/root.token")
	client := cluster.Client()
	a, watch := join(ctx, client, service("a")), Must(client.Watch("web"))
	AwaitRing(t, watch, "a")
	since := watch.Snapshot().Members[0].Since

	cluster.Secure("token", "second", "read:*", "register:*")
	copyFile(cluster.Options.TokenFile, cluster.Dir+"/second.token")
	Check(a.SetWeight(ctx, 1)) // the registry does not know the new token yet
	cluster.Signal(0, syscall.SIGHUP)
	cluster.AwaitCurrent()
	Check(a.SetWeight(ctx, 2))
	cluster.Secure("revoke", "root")
	cluster.Signal(0, syscall.SIGHUP)
	Check(a.SetWeight(ctx, 3))
	Until(t, "the watch has the weight", func() bool { return watch.Snapshot().Members[0].Weight == 3 })
	if m := watch.Snapshot().Members[0]; !m.Since.Equal(since) {
		t.Errorf("the lease was interrupted: %+v", m)
	}

	cluster.Secure("token", "third", "read:*", "register:*")
	cluster.Secure("revoke", "second")
	cluster.Signal(0, syscall.SIGHUP)
	awaitError(t, a.Err, regfast.ErrUnauthenticated)
	awaitError(t, watch.Err, regfast.ErrUnauthenticated)
	if state := watch.State(); state != regfast.Stale {
		t.Errorf("the watch is %v", state)
	}
	copyFile(cluster.Options.TokenFile, cluster.Dir+"/third.token")
	awaitError(t, a.Err, nil)
	awaitError(t, watch.Err, nil)
}

func TestCloseAndCancelEndCalls(t *testing.T) {
	ctx := begin(t)
	silent := Must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	client := Must(regfast.NewClient(silent.Addr().String(), &regfast.Options{Timeout: time.Hour}))
	watch := Must(client.Watch("web"))
	calls := []func(context.Context) error{
		func(ctx context.Context) error { return errOf(client.Match(ctx, "web", "")) },
		func(ctx context.Context) error { return errOf(client.Members(ctx, "web")) },
		func(ctx context.Context) error { return errOf(watch.Match(ctx, "")) },
		func(ctx context.Context) error { return errOf(watch.Track("a").Next(ctx)) },
	}
	var callers sync.WaitGroup
	for _, call := range calls {
		callers.Go(func() { wantError(t, call(ctx), regfast.ErrClosed) })
		short, cancel := context.WithCancel(ctx)
		time.AfterFunc(20*time.Millisecond, cancel)
		wantError(t, call(short), context.Canceled)
	}
	Check(client.Close())
	callers.Wait()
	for _, call := range calls {
		wantError(t, call(ctx), regfast.ErrClosed)
	}
	wantError(t, errOf(client.Register(service("a"))), regfast.ErrClosed)
	Check(errors.Join(watch.Close(), watch.Close(), client.Close()))
}

func TestWatchesOfOneGroupCloseIndependently(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	first, second := Must(client.Watch("web")), Must(client.Watch("web"))
	Check(errors.Join(first.Close(), first.Close()))
	join(ctx, client, service("a"))
	AwaitRing(t, second, "a")
	wantError(t, errOf(first.Match(ctx, "")), regfast.ErrClosed)
	Check(second.Close())
	AwaitRing(t, Must(client.Watch("web")), "a")
}

func TestMatchInABusyGroupDoesNotAllocate(t *testing.T) {
	client := Start(t, 1).Client()
	for _, placement := range []string{"v2", "crc32"} {
		Must(client.Register(regfast.Service{Group: placement, ID: "a", Addr: ":1", Placement: placement}))
		watch := Must(client.Watch(placement))
		AwaitRing(t, watch, "a")
		if count := testing.AllocsPerRun(10000, func() { Must(watch.Match(t.Context(), "key")) }); count != 0 {
			t.Errorf("%s: %v allocations for each lookup", placement, count)
		}
	}
}

// It takes the median, because under the race detector a sync.Pool drops a quarter of its items.
func TestRemoteMatchAllocatesAtMostThreeTimes(t *testing.T) {
	client := Start(t, 1).Client()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	counts := make([]float64, 201)
	for i := range counts {
		counts[i] = testing.AllocsPerRun(1, func() { Must(client.Match(ctx, "registry-group", "key")) })
	}
	slices.Sort(counts)
	median := counts[len(counts)/2]
	if t.Log(median, "allocations for each lookup"); median > 3 {
		t.Error("want at most 3")
	}
}

func TestTheGossipPortIsRefusedWithTheRemedy(t *testing.T) {
	t.Parallel()
	for _, c := range []*Cluster{Start(t, 1), Start(t, 1, "-label", "blue"), StartSecure(t, 1)} {
		plain := Must(regfast.NewClient(c.Gossip[0], nil))
		defer plain.Close()
		for _, client := range []*regfast.Client{plain, c.Client(c.Gossip[0])} {
			Until(t, "the error names the client port", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := client.Match(ctx, "web", "alice")
				return strings.Contains(err.Error(), "client port (9800 by default)")
			})
		}
	}
}

// holdConnections accepts connections at a new address and never answers. It counts the open ones.
func holdConnections(t *testing.T) (addr string, open *atomic.Int32) {
	listener, open := Must(net.Listen("tcp", NewIP()+":0")), new(atomic.Int32)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			open.Add(1)
			go func() {
				io.Copy(io.Discard, conn)
				open.Add(-1)
				conn.Close()
			}()
		}
	}()
	return listener.Addr().String(), open
}

func TestRepeatedSearchesDelayNoLookup(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 2)
	silent, open := holdConnections(t)
	cluster.Options.InOrder = true
	client := cluster.Client(cluster.Addrs[0], silent)
	cluster.Signal(1, syscall.SIGKILL)
	Until(t, "the registry is alone", func() bool {
		owner, _ := client.Match(ctx, "registry-group", "")
		return owner.State == regfast.Alone
	})
	// A caller that waits for a search never sees its connection.
	Until(t, "the first search has ended", func() bool { return open.Load() == 0 })
	Until(t, "a search runs between two lookups", func() bool {
		Must(client.Match(ctx, "registry-group", ""))
		time.Sleep(50 * time.Millisecond)
		return open.Load() > 0
	})
}

// It is not parallel, because it replaces the resolver.
func TestSilentNameServerDelaysNoFailover(t *testing.T) {
	cluster, released := Start(t, 1), make(chan struct{})
	defer func(resolver *net.Resolver) { net.DefaultResolver = resolver }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		<-released
		return nil, net.ErrClosed
	}}
	cluster.Options.InOrder = true
	client := cluster.Client("registry.test", cluster.Addrs[0])
	defer client.Close()
	defer close(released)
	Must(client.Match(t.Context(), "registry-group", ""))
}
