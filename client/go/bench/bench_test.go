// SPDX-License-Identifier: MIT

// Package bench compares the Go modules with their peers. It is a module of its own, so that users get
// neither those peers nor staticcheck as dependencies. Run it with: go test -bench . -benchtime 21x
package bench

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/golang/groupcache/consistenthash"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfastgrpc"
)

var keys = names("user:%011d", 1<<18)

func names(format string, count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprintf(format, i)
	}
	return names
}

func cpuTime(work func()) float64 {
	var before, after syscall.Rusage
	Check(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	work()
	Check(syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return float64(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
}

// compare runs both sides in turn after a warm-up, and reports medians of this process's CPU time.
func compare(b *testing.B, operations int, ours, peer func()) {
	ours()
	peer()
	results := map[string][]float64{}
	for b.Loop() {
		x, y := cpuTime(ours)/float64(operations), cpuTime(peer)/float64(operations)
		for unit, value := range map[string]float64{"ns/op": x, "peer-ns/op": y, "ratio": x / y} {
			results[unit] = append(results[unit], value)
		}
	}
	for unit, values := range results {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

func put(cluster *Cluster, group, id, body string) {
	url := "http://" + cluster.Addrs[0] + "/v1/groups/" + group + "/members/" + id
	response := Must(http.DefaultClient.Do(Must(http.NewRequest("PUT", url, strings.NewReader(body)))))
	Must(io.Copy(io.Discard, response.Body))
	response.Body.Close()
}

// watchGroup registers members that need no renewals, and watches them.
func watchGroup(b *testing.B, cluster *Cluster, group string, ids []string) *regfast.Watch {
	for _, id := range ids {
		put(cluster, group, id, `{"addr": "10.0.0.1:80", "ttl": 3600}`)
	}
	watch := Must(cluster.Client().Watch(group))
	AwaitRing(b, watch, ids...)
	return watch
}

func groupcacheRing(ids []string) *consistenthash.Map {
	ring := consistenthash.New(50, nil)
	ring.Add(ids...)
	return ring
}

func BenchmarkMatch(b *testing.B) {
	for _, count := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			ctx, ids := b.Context(), names("web-%04d", count)
			watch, peer := watchGroup(b, Start(b, 1), "web", ids), groupcacheRing(ids)
			ours := func() {
				for _, key := range keys {
					if owner, _ := watch.Match(ctx, key); owner.ID == "" {
						b.Fatal("no owner")
					}
				}
			}
			compare(b, len(keys), ours, func() {
				for _, key := range keys {
					if peer.Get(key) == "" {
						b.Fatal("no owner")
					}
				}
			})
			b.ReportMetric(testing.AllocsPerRun(1, ours)/float64(len(keys)), "allocs/match")
		})
	}
}

// BenchmarkOwners compares finding three owners with finding one.
func BenchmarkOwners(b *testing.B) {
	for _, count := range []int{100, 1000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			ctx, watch := b.Context(), watchGroup(b, Start(b, 1), "web", names("web-%04d", count))
			compare(b, len(keys), func() {
				for _, key := range keys {
					Must(watch.Owners(ctx, key, 3))
				}
			}, func() {
				for _, key := range keys {
					Must(watch.Match(ctx, key))
				}
			})
		})
	}
}

func heapMiB() float64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// BenchmarkManyGroups reports the heap before and after 25 000 lookups in each of 200 groups of 100.
// A burst is the number of consecutive lookups in one group.
func BenchmarkManyGroups(b *testing.B) {
	const groups, lookups = 200, 25_000
	match := func(watch *regfast.Watch, key string) { Must(watch.Match(context.Background(), key)) }
	owners := func(watch *regfast.Watch, key string) { Must(watch.Owners(context.Background(), key, 3)) }
	for _, c := range []struct {
		name   string
		burst  int
		lookUp func(*regfast.Watch, string)
	}{{"match", 1, match}, {"bursts", lookups, match}, {"owners", 1, owners}} {
		b.Run(c.name, func(b *testing.B) {
			cluster := Start(b, 1)
			var watches []*regfast.Watch
			for _, group := range names("web-%d", groups) {
				watches = append(watches, watchGroup(b, cluster, group, names("web-%04d", 100)))
			}
			round := func() {
				for burst := range slices.Chunk(keys[:lookups], c.burst) {
					for _, watch := range watches {
						for _, key := range burst {
							c.lookUp(watch, key)
						}
					}
				}
			}
			before := heapMiB()
			round()
			after := heapMiB()
			var total float64
			for b.Loop() {
				total += cpuTime(round)
			}
			b.ReportMetric(total/float64(b.N*groups*lookups), "ns/op")
			b.ReportMetric(before, "MiB-before")
			b.ReportMetric(after, "MiB-after")
		})
	}
}

// BenchmarkExceptions compares a lookup in a group that has 5 % of its points disabled and 100 pins with one in
// a plain group.
func BenchmarkExceptions(b *testing.B) {
	for _, count := range []int{10, 100} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			ctx, cluster, ids := b.Context(), Start(b, 1), names("web-%04d", count)
			for _, id := range ids {
				disabled := strings.Repeat("00008", 51) // one point of 20
				put(cluster, "web", id, `{"addr": "10.0.0.1:80", "ttl": 3600, "disabled_points": "`+disabled+`"}`)
			}
			for i, key := range keys[:100] {
				Check(Command("regfast", "-s", cluster.Addrs[0], "pin", "-force", "web", key, ids[i%count]).Run())
			}
			watch := Must(cluster.Client().Watch("web"))
			AwaitRing(b, watch, ids...)
			lookUp := func(watch *regfast.Watch) func() {
				return func() {
					for _, key := range keys {
						if owner, _ := watch.Match(ctx, key); owner.ID == "" {
							b.Fatal("no owner")
						}
					}
				}
			}
			if m := watch.Snapshot().Members[0]; m.DisabledPoints == "" || m.Pins == nil {
				b.Fatal("the group has no exceptions")
			}
			compare(b, len(keys), lookUp(watch), lookUp(watchGroup(b, Start(b, 1), "web", ids)))
		})
	}
}

// BenchmarkSpread compares a lookup that spreads with a plain one, for keys with Zipf's exponent 0.9.
func BenchmarkSpread(b *testing.B) {
	ctx, watch := b.Context(), watchGroup(b, Start(b, 1), "web", names("web-%04d", 50))
	drawn := make([]string, 1<<19)
	for i := range drawn {
		low, high := math.Pow(0.5, 0.1), math.Pow(200_000, 0.1)
		drawn[i] = strings.Clone(keys[int(math.Pow(low+rand.Float64()*(high-low), 10)-0.5)])
	}
	compare(b, len(drawn), func() {
		for _, key := range drawn {
			if choice, _ := watch.MatchWith(ctx, key, regfast.MatchOptions{Spread: true}); choice.ID == "" {
				b.Fatal("no member")
			}
		}
	}, func() {
		for _, key := range drawn {
			if owner, _ := watch.Match(ctx, key); owner.ID == "" {
				b.Fatal("no owner")
			}
		}
	})
}

// BenchmarkAcquire compares admitting and releasing a request with a local match, each in two threads. Ten
// exclusive members share the keys, and both sides use those that the first one holds.
func BenchmarkAcquire(b *testing.B) {
	ctx, client, ids := b.Context(), Start(b, 1).Client(), names("web-%d", 10)
	var members []*regfast.Registration
	for _, id := range ids {
		members = append(members, startExclusive(b, client, id, &regfast.Exclusive{}))
	}
	watch := Must(client.Watch("web"))
	AwaitRing(b, watch, ids...)
	var held []string
	for _, key := range keys {
		if Must(watch.Match(ctx, key)).ID == ids[0] {
			Until(b, "the key has arrived", func() bool { return members[0].CheckOwner(ctx, key) == nil })
			held = append(held, strings.Clone(key))
		}
	}
	const threads, rounds = 2, 20
	inThreads := func(serve func(key string) error) func() {
		return func() {
			var running sync.WaitGroup
			for range threads {
				running.Go(func() {
					for range rounds {
						for _, key := range held {
							Check(serve(key))
						}
					}
				})
			}
			running.Wait()
		}
	}
	compare(b, threads*rounds*len(held), inThreads(func(key string) error {
		admission, err := members[0].Acquire(ctx, key)
		admission.Release()
		return err
	}), inThreads(func(key string) error {
		_, err := watch.Match(ctx, key)
		return err
	}))
}

// BenchmarkJoin lets a member enter and leave a ring of 1000. Our time includes sending that change to
// the registry, receiving the update, and the first lookup. With "busy", both sides then look up so
// many keys that we rebuild all our tables.
func BenchmarkJoin(b *testing.B) {
	const changes = 10
	ctx, cluster, ids := b.Context(), Start(b, 1), names("web-%04d", 1000)
	watch := watchGroup(b, cluster, "web", ids)
	member := Must(cluster.Client().Register(regfast.Service{Group: "web", ID: "x", Addr: ":1"}))
	AwaitRing(b, watch, append(ids, "x")...)
	for name, keys := range map[string][]string{"first": keys[:1], "busy": keys[:50_000]} {
		b.Run(name, func(b *testing.B) {
			compare(b, changes, func() {
				for i := range changes {
					before := watch.Snapshot()
					Check(member.SetWeight(ctx, i%2*1000))
					Must(watch.Next(ctx, before))
					for _, key := range keys {
						Must(watch.Match(ctx, key))
					}
				}
			}, func() {
				for range changes {
					ring := groupcacheRing(ids)
					for _, key := range keys {
						ring.Get(key)
					}
				}
			})
		})
	}
}

// A service is gRPC's health service, with the name in a request as its key.
type service struct{ *health.Server }

func (service) Check(context.Context, *pb.HealthCheckRequest) (*pb.HealthCheckResponse, error) {
	return &pb.HealthCheckResponse{}, nil
}

func keyOf(_ context.Context, request any) (string, bool) {
	key := request.(*pb.HealthCheckRequest).Service
	return key, key != ""
}

// BenchmarkGRPC makes minimal calls to five servers in this process. Our side has the balancer and the
// interceptor, and the peer has round_robin and no interceptor.
func BenchmarkGRPC(b *testing.B) {
	const callers, calls = 32, 3200
	listen := func() net.Listener { return Must(net.Listen("tcp", "127.0.0.1:0")) }
	serve := func(listener net.Listener, options ...grpc.ServerOption) string {
		server := grpc.NewServer(options...)
		pb.RegisterHealthServer(server, service{health.NewServer()})
		go server.Serve(listener)
		b.Cleanup(server.Stop)
		return listener.Addr().String()
	}
	client, ids := Start(b, 1).Client(), names("web-%d", 5)
	var plain resolver.State
	for _, id := range ids {
		listener := listen()
		member := Must(client.Register(regfast.Service{Group: "web", ID: id, Addr: listener.Addr().String()}))
		serve(listener, grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(member, keyOf)))
		plain.Addresses = append(plain.Addresses, resolver.Address{Addr: serve(listen())})
	}
	AwaitRing(b, Must(client.Watch("web")), ids...)
	load := func(withKey func(context.Context, string) context.Context, target string, options ...grpc.DialOption) func() {
		conn := Must(grpc.NewClient(target, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...))
		b.Cleanup(func() { conn.Close() })
		return func() {
			var running sync.WaitGroup
			for keys := range slices.Chunk(keys[:calls], calls/callers) {
				running.Go(func() {
					for _, key := range keys {
						Must(pb.NewHealthClient(conn).Check(withKey(context.Background(), key), &pb.HealthCheckRequest{Service: key}))
					}
				})
			}
			running.Wait()
		}
	}
	fixed := manual.NewBuilderWithScheme("fixed")
	fixed.InitialState(plain)
	compare(b, calls, load(regfast.WithKey, "regfast:///web", regfastgrpc.WithResolver(client)),
		load(func(ctx context.Context, _ string) context.Context { return ctx }, "fixed:///web", grpc.WithResolvers(fixed),
			grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`)))
}
