// SPDX-License-Identifier: MIT

// Remote measures the lookups a second of Client.Match, or the GETs of rueidis with one connection.
// bench/scripts/libraries.py runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"regfast"
)

const (
	usage    = "usage: remote [-timeout DURATION] regfast|latency|redis HOST:PORT GROUP CALLERS SECONDS"
	keyCount = 1024
	warmUp   = 200 * time.Millisecond
	maxPause = 20 * time.Millisecond
)

type lookup func(ctx context.Context, key string) error

func connect(side, addr, group string) (lookup, error) {
	switch side {
	case "regfast", "latency":
		client, err := regfast.NewClient(addr, nil)
		return func(ctx context.Context, key string) error {
			_, err := client.Match(ctx, group, key)
			return err
		}, err
	case "redis":
		client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, PipelineMultiplex: -1})
		return func(ctx context.Context, key string) error {
			_, err := client.Do(ctx, client.B().Get().Key(key).Build()).ToString()
			return err
		}, err
	}
	return nil, errors.New(usage)
}

func withTimeout(find lookup, timeout time.Duration) lookup {
	return func(ctx context.Context, key string) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return find(ctx, key)
	}
}

// withLatency starts each lookup after a random pause, and prints how long it has taken.
func withLatency(find lookup) lookup {
	return func(ctx context.Context, key string) error {
		time.Sleep(rand.N(maxPause))
		start := time.Now()
		err := find(ctx, key)
		fmt.Printf("{\"latency_ms\": %.3f}\n", time.Since(start).Seconds()*1000)
		return err
	}
}

// measure returns the lookups a second of all callers together.
func measure(find lookup, callers int, duration time.Duration) float64 {
	var keys [keyCount]string
	for i := range keys {
		keys[i] = fmt.Sprint("key-", i)
	}
	var (
		running sync.WaitGroup
		isOver  atomic.Bool
		total   atomic.Int64
	)
	start := time.Now()
	for caller := range callers {
		running.Go(func() {
			count := 0
			for ; !isOver.Load(); count++ {
				if err := find(context.Background(), keys[(caller+count)%keyCount]); err != nil {
					log.Fatal(err)
				}
			}
			total.Add(int64(count))
		})
	}
	time.Sleep(duration)
	isOver.Store(true)
	running.Wait()
	return float64(total.Load()) / time.Since(start).Seconds()
}

func main() {
	timeout := flag.Duration("timeout", 0, "give each lookup a context with this timeout")
	flag.Parse()
	callers, callersErr := strconv.Atoi(flag.Arg(3))
	duration, durationErr := time.ParseDuration(flag.Arg(4) + "s")
	if flag.NArg() != 5 || callersErr != nil || durationErr != nil {
		log.Fatal(usage)
	}
	find, err := connect(flag.Arg(0), flag.Arg(1), flag.Arg(2))
	if err != nil {
		log.Fatal(err)
	}
	if *timeout > 0 {
		find = withTimeout(find, *timeout)
	}
	measure(find, callers, warmUp)
	if flag.Arg(0) == "latency" {
		find = withLatency(find)
	}
	fmt.Printf("{\"per_second\": %.0f}\n", measure(find, callers, duration))
}
