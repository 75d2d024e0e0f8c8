// SPDX-License-Identifier: MIT

// The members and the observer of tests/system/sharding/test_rebalancing_figures.py.
//
// With -serve it is an exclusive member that rebalances. It makes up the requests of its own tenants, as a Poisson
// process, and counts them in their entries. SIGUSR1 triples all load, or ends that. SIGUSR2 ends the requests. It then
// prints "made COUNT", as it does before it leaves, and "has COUNT" with the sum of its entries.
//
// Otherwise it prints "heaviest SHARE", and after each change of the ring "TIME MOVED ID=SHARE...", with shares of all load.
package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"regfast"
)

var (
	registry = flag.String("registry", "", "HOST:PORT")
	id       = flag.String("serve", "", "the id of this member")
	count    = flag.Int("tenants", 2000, "their number")
	sigma    = flag.Float64("sigma", 1.5, "of their log-normal loads")
	seed     = flag.Uint64("seed", 1, "of their names and loads")
	round    = flag.Duration("round", 100*time.Millisecond, "the time that stands for 10 seconds")
	requests = flag.Float64("requests", 200_000, "of the whole group in a round")
	late     = flag.Int("late", 0, "the rounds by which the member's writes are delayed")
	cold     = flag.Int("cold", 0, "the rounds in which a tenant that has moved costs three times as much")
	gate     = flag.String("gate", "", "a file that must exist before requests are made")
)

const group = "tenants"

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type tenant struct {
	key   string
	share float64
}

func makeTenants() []tenant {
	random, tenants, sum := rand.New(rand.NewPCG(*seed, 0)), make([]tenant, *count), 0.0
	for i := range tenants {
		tenants[i] = tenant{fmt.Sprint(*seed, "-", i), math.Exp(*sigma * random.NormFloat64())}
		sum += tenants[i].share
	}
	for i := range tenants {
		tenants[i].share /= sum
	}
	return tenants
}

func observe(watch *regfast.Watch, tenants []tenant) {
	heaviest := 0.0
	for _, t := range tenants {
		heaviest = max(heaviest, t.share)
	}
	fmt.Println("heaviest", heaviest)
	owners, digest := make([]string, len(tenants)), uint64(0)
	for s := (*regfast.Snapshot)(nil); ; {
		if s = must(watch.Next(context.Background(), s)); s.Digest == digest || s.Digest == 0 {
			continue
		}
		shares, moved := map[string]float64{}, 0.0
		for i, t := range tenants {
			owner := must(s.Match(t.key)).ID
			if owner != owners[i] {
				owners[i], moved = owner, moved+t.share
			}
			shares[owner] += t.share
		}
		line := fmt.Sprintf("%.3f %g", float64(time.Now().UnixMilli())/1000, moved)
		for _, m := range s.Members {
			if m.InRing {
				line += fmt.Sprintf(" %s=%g", m.ID, shares[m.ID])
			}
		}
		fmt.Println(line)
		digest = s.Digest
	}
}

// delay returns the address of a relay to the registry, which holds back what the member sends.
func delay(by time.Duration) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			in, out := must(listener.Accept()).(*net.TCPConn), must(net.Dial("tcp", *registry)).(*net.TCPConn)
			go out.WriteTo(in)
			queue := make(chan func(), 1000)
			go func() {
				defer out.Close()
				for write := range queue {
					write()
				}
			}()
			go func() {
				defer close(queue)
				for {
					b := make([]byte, 4096)
					n, err := in.Read(b)
					if err != nil {
						return
					}
					due := time.Now().Add(by)
					queue <- func() { time.Sleep(time.Until(due)); out.Write(b[:n]) }
				}
			}()
		}
	}()
	return listener.Addr().String()
}

type entry struct {
	count   uint64
	arrived time.Time
}

type store struct {
	mu        sync.Mutex
	entries   map[string]entry
	isServing bool
}

func (s *store) pack(keys regfast.Keys, add func(string, []byte) error) error {
	packed := map[string]uint64{}
	s.mu.Lock()
	for key, e := range s.entries {
		if keys.Includes(key) {
			packed[key] = e.count
		}
	}
	s.mu.Unlock()
	for key, count := range packed {
		if err := add(key, binary.LittleEndian.AppendUint64(nil, count)); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) install(key string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries[key] = entry{binary.LittleEndian.Uint64(value), time.Now()}
	return nil
}

func (s *store) drop(keys regfast.Keys) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.entries {
		if keys.Includes(key) {
			delete(s.entries, key)
		}
	}
}

func poisson(mean float64) (n int) {
	if mean > 30 {
		return max(int(mean+math.Sqrt(mean)*rand.NormFloat64()+0.5), 0)
	}
	for product, limit := rand.Float64(), math.Exp(-mean); product > limit; product *= rand.Float64() {
		n++
	}
	return n
}

// serve makes n requests for a tenant, and returns how many it has executed.
func (s *store) serve(member *regfast.Registration, key string, n int) int {
	admission, err := member.Acquire(context.Background(), key)
	if err != nil {
		return 0
	}
	defer admission.Release()
	s.mu.Lock()
	e := s.entries[key]
	e.count += uint64(n)
	s.entries[key] = e
	s.mu.Unlock()
	cost := 1
	if *cold > 0 && time.Since(e.arrived) < time.Duration(*cold)**round {
		cost = 3
	}
	for range n {
		member.Served(key, cost)
	}
	return n
}

// generate makes requests until a signal other than SIGUSR1, which it returns.
func (s *store) generate(member *regfast.Registration, tenants []tenant, signals chan os.Signal) os.Signal {
	var own []tenant
	var digest uint64
	made, factor, last := 0, 1.0, time.Now()
	for ticks := time.Tick(*round / 10); ; {
		select {
		case received := <-signals:
			if factor = 4 - factor; received != syscall.SIGUSR1 {
				fmt.Println("made", made)
				return received
			}
		case <-ticks:
		}
		now := time.Now()
		mean := *requests * factor * float64(now.Sub(last)) / float64(*round)
		if last = now; !s.isServing {
			_, err := os.Stat(*gate)
			s.isServing = err == nil
			continue
		}
		if snapshot := must(member.Watch()).Snapshot(); snapshot != nil && snapshot.Digest != digest && snapshot.Digest != 0 {
			digest, own = snapshot.Digest, slices.DeleteFunc(slices.Clone(tenants), func(t tenant) bool { return must(snapshot.Match(t.key)).ID != *id })
		}
		if *sigma == 0 && mean < float64(len(tenants)) { // most have no request
			for i := range poisson(mean * float64(len(own)) / float64(len(tenants))) {
				if key := own[rand.N(len(own))].key; i%100 == 0 {
					made += s.serve(member, key, 1)
				} else {
					member.Served(key, 1) // a read, which saves the test's CPU time
				}
			}
			continue
		}
		for _, t := range own {
			if n := poisson(mean * t.share); n > 0 {
				made += s.serve(member, t.key, n)
			}
		}
	}
}

func main() {
	flag.Parse()
	addr := *registry
	if *late > 0 {
		addr = delay(time.Duration(*late) * *round)
	}
	client, tenants := must(regfast.NewClient(addr, &regfast.Options{NoDiscovery: true})), makeTenants()
	if *id == "" {
		observe(must(client.Watch(group)), tenants)
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2)
	s, listener := &store{entries: map[string]entry{}}, must(net.Listen("tcp", "127.0.0.1:0"))
	member := must(client.Register(regfast.Service{
		Group: group, ID: *id, Addr: listener.Addr().String(), DrainDelay: *round / 5, Rebalance: true, LoadInterval: *round,
		Exclusive: &regfast.Exclusive{Pack: s.pack, Install: s.install, Drop: s.drop, Secret: os.Getenv("HANDOVER_SECRET")},
	}))
	server := http.Server{Handler: regfast.Middleware(member, nil, nil)} // it gets only transfers
	go server.Serve(listener)
	if s.generate(member, tenants, signals) == syscall.SIGTERM {
		must(0, member.Shutdown(context.Background()))
		must(0, server.Shutdown(context.Background()))
		return
	}
	for range signals {
		var sum uint64
		s.mu.Lock()
		for _, e := range s.entries {
			sum += e.count
		}
		s.mu.Unlock()
		fmt.Println("has", sum)
	}
}
