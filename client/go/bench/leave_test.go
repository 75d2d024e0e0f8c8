// SPDX-License-Identifier: MIT

package bench

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

var (
	memberCount = flag.Int("members", 30, "the size of the group in BenchmarkLeave")
	entryCount  = flag.Int("entries", 1_000_000, "the number of values at the member that leaves")
	requestRate = flag.Int("rate", 1000, "requests a second for those values, in steps of 100")
)

// A mapGroup has exclusive members in this process, each with a map.
type mapGroup struct {
	watch   *regfast.Watch
	members map[string]*regfast.Registration
	maps    map[string]*regfast.Map[[]byte]
}

func startMapGroup(b *testing.B, ids []string) *mapGroup {
	cluster := Start(b, 1)
	cluster.Options.Logger = slog.New(slog.DiscardHandler)
	client := cluster.Client()
	g := &mapGroup{Must(client.Watch("web")), map[string]*regfast.Registration{}, map[string]*regfast.Map[[]byte]{}}
	unchanged := func(value []byte) ([]byte, error) { return value, nil }
	for _, id := range ids {
		g.maps[id] = regfast.NewMap(unchanged, unchanged)
		g.members[id] = startExclusive(b, client, id, &regfast.Exclusive{Map: g.maps[id]})
	}
	for _, id := range ids {
		Until(b, id+" has its keys", func() bool { return g.members[id].Ready() == nil })
	}
	AwaitRing(b, g.watch, ids...)
	return g
}

func startExclusive(b *testing.B, client *regfast.Client, id string, x *regfast.Exclusive) *regfast.Registration {
	listener := Must(net.Listen("tcp", "127.0.0.1:0"))
	b.Cleanup(func() { listener.Close() })
	x.Secret = Secret
	member := Must(client.Register(regfast.Service{Group: "web", ID: id, Addr: listener.Addr().String(), Exclusive: x}))
	b.Cleanup(func() { member.Close() }) // The client would wait for a handover.
	go http.Serve(listener, regfast.Middleware(member, nil, nil))
	return member
}

// fill gives one member values of 100 bytes, and returns their keys.
func (g *mapGroup) fill(ctx context.Context, id string) (filled []string) {
	value := make([]byte, 100)
	for n := int64(0); len(filled) < *entryCount; n++ {
		key := string(strconv.AppendInt([]byte("user-"), n, 10))
		if Must(g.watch.Match(ctx, key)).ID != id {
			continue
		}
		Must(g.maps[id].Update(ctx, key, func([]byte, bool) ([]byte, error) { return value, nil }))
		filled = append(filled, key)
	}
	return filled
}

// read repeats a refused request as a client does, and panics if the value is lost.
func (g *mapGroup) read(ctx context.Context, key string) {
	for {
		_, exists, err := g.maps[Must(g.watch.Match(ctx, key)).ID].Get(ctx, key)
		if errors.Is(err, regfast.ErrMisdirected) {
			time.Sleep(2 * time.Millisecond)
			continue
		}
		if !Must(exists, err) {
			panic("the value of " + key + " is lost")
		}
		return
	}
}

// readDuring reads random keys at a fixed rate while work runs, and returns the time that each read has taken.
func (g *mapGroup) readDuring(ctx context.Context, keys []string, work func()) (waits []time.Duration) {
	var mu sync.Mutex
	var readers sync.WaitGroup
	working, done := context.WithCancel(ctx)
	go func() {
		defer done()
		work()
	}()
	for tick := time.Tick(10 * time.Millisecond); working.Err() == nil; {
		due := <-tick
		for range *requestRate / 100 {
			readers.Go(func() {
				g.read(ctx, keys[rand.N(len(keys))])
				mu.Lock()
				defer mu.Unlock()
				waits = append(waits, time.Since(due))
			})
		}
	}
	readers.Wait()
	return waits
}

// BenchmarkLeave stops a member whose map is being read. Run it alone and with -benchtime=1x, because it reports
// the CPU time and the peak memory of the whole process.
func BenchmarkLeave(b *testing.B) {
	ctx, ids := b.Context(), names("web-%03d", *memberCount)
	g := startMapGroup(b, ids)
	filled := g.fill(ctx, ids[0])

	var waits []time.Duration
	before := peakMiB()
	b.ResetTimer()
	cpu := cpuTime(func() {
		waits = g.readDuring(ctx, filled, func() { Check(g.members[ids[0]].Shutdown(ctx)) })
	})
	b.StopTimer()
	b.ReportMetric(slices.Max(waits).Seconds(), "longest-wait-s")
	b.ReportMetric(cpu/1e9, "cpu-s")
	b.ReportMetric(peakMiB()-before, "growth-MiB")
	b.ReportMetric(float64(g.members[ids[0]].HandoverStats().Sent), "transfers")

	for _, key := range filled {
		g.read(ctx, key)
	}
}

func peakMiB() float64 {
	var usage syscall.Rusage
	Check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Maxrss) / 1024
}
