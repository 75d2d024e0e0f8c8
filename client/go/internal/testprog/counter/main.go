// SPDX-License-Identifier: MIT

// The stateful service of tests/system/failures/services.py in Go, written as the manual advises.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"time"

	"regfast"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	client := must(regfast.NewClient(os.Args[1], nil))
	ttl := must(time.ParseDuration(os.Args[4] + "s"))
	member := must(client.Register(regfast.Service{Group: "counters", ID: os.Args[2], Addr: os.Args[3], TTL: ttl}))
	tracker := must(member.Track())
	counts := map[string]int{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key := lines.Text()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		owner, err := member.Ownership(ctx, key)
		cancel()
		if moves, _ := tracker.Poll(); moves != nil {
			maps.DeleteFunc(counts, func(key string, _ int) bool { return moves.IsLost(key) })
		}
		switch {
		case err != nil:
			fmt.Println("error", err)
		case owner.Mine:
			counts[key]++
			fmt.Println("count", counts[key])
		default:
			fmt.Println("owner", owner.ID)
		}
	}
}
