// SPDX-License-Identifier: MIT

// Tasks is the member that tests/system/sharding/test_tasks.py describes.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"regfast"
	"regfast/internal/registrytest"
)

func milliseconds(variable string) time.Duration {
	return time.Duration(registrytest.Must(strconv.Atoi(os.Getenv(variable)))) * time.Millisecond
}

// work is one task. The map is nil for a member without state.
func work(ctx context.Context, key string, stops *regfast.Map[int]) {
	count := 0
	if stops != nil {
		var err error
		count, _, err = stops.Get(ctx, key)
		registrytest.Check(err)
	}
	fmt.Println("start", key, time.Now().UnixMicro(), count)
	<-ctx.Done()
	if key == "task-0" {
		time.Sleep(milliseconds("SLOW_STOP_MS"))
	} else {
		time.Sleep(100 * time.Millisecond)
	}
	if stops != nil {
		if _, err := stops.Update(ctx, key, func(count int, _ bool) (int, error) { return count + 1, nil }); err != nil {
			log.Print(err)
		}
	}
	fmt.Println("stop", key, time.Now().UnixMicro())
}

func main() {
	ctx := context.Background()
	stopping, _ := signal.NotifyContext(ctx, syscall.SIGTERM)
	id, addr, registries := os.Args[1], os.Args[2], os.Args[3]
	options := &regfast.Exclusive{Secret: os.Getenv("HANDOVER_SECRET")}
	var stops *regfast.Map[int]
	if os.Getenv("WITH_MAP") == "1" {
		stops = regfast.NewMap(
			func(count int) ([]byte, error) { return fmt.Append(nil, count), nil },
			func(digits []byte) (int, error) { return strconv.Atoi(string(digits)) })
		options.Map = stops
	}
	listener := registrytest.Must(net.Listen("tcp", addr))
	client := registrytest.Must(regfast.NewClient(registries, nil))
	member := registrytest.Must(client.Register(regfast.Service{
		Group: "tasks", ID: id, Addr: addr, TTL: milliseconds("TTL_MS"), DrainDelay: 100 * time.Millisecond, Exclusive: options,
	}))
	go http.Serve(listener, regfast.Middleware(member, func(*http.Request) string { return "" }, http.NotFoundHandler()))

	var runs sync.WaitGroup
	for number := range registrytest.Must(strconv.Atoi(os.Getenv("TASKS"))) {
		key := fmt.Sprint("task-", number)
		runs.Go(func() {
			if err := member.Run(ctx, key, func(ctx context.Context) { work(ctx, key, stops) }); !errors.Is(err, regfast.ErrClosed) {
				log.Fatal(err)
			}
		})
	}
	<-stopping.Done()
	registrytest.Check(member.Shutdown(ctx))
	runs.Wait()
}
