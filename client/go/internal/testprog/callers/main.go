// SPDX-License-Identifier: MIT

// Concurrent callers of one client: see tests/system/conformance/test_concurrent_lookups.py.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"regfast"
)

var isStopping atomic.Bool

func callRepeatedly(client *regfast.Client, owners []string, position *atomic.Int64) {
	for !isStopping.Load() {
		number := int(position.Load()) % len(owners)
		owner, err := client.Match(context.Background(), "web", fmt.Sprint("key-", number))
		if err != nil {
			log.Fatal(err)
		}
		if owner.ID != owners[number] {
			log.Fatal("a call got a wrong owner")
		}
		position.Add(1)
	}
}

func awaitProgress(positions []*atomic.Int64) {
	var goals []int64
	for _, position := range positions {
		goals = append(goals, position.Load()+2)
	}
	for i, position := range positions {
		for position.Load() < goals[i] {
			time.Sleep(time.Millisecond)
		}
	}
}

func main() {
	timeout, err := time.ParseDuration(os.Args[2] + "s")
	if err != nil {
		log.Fatal(err)
	}
	client, err := regfast.NewClient(os.Args[1], &regfast.Options{Timeout: timeout, NoDiscovery: true})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	var callers sync.WaitGroup
	var positions []*atomic.Int64
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var wanted int
		if _, err := fmt.Sscanf(lines.Text(), "callers %d", &wanted); err != nil {
			awaitProgress(positions)
		}
		for len(positions) < wanted {
			position := new(atomic.Int64)
			position.Store(int64(len(positions)))
			positions = append(positions, position)
			callers.Go(func() { callRepeatedly(client, os.Args[3:], position) })
		}
		fmt.Println()
	}
	isStopping.Store(true)
	callers.Wait()
}
