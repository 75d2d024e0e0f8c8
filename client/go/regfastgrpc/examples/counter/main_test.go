// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"regfast/regfasttest"
)

// startCounter returns when the new member has answered a call. It leaves when ctx ends, and then closes left.
func startCounter(ctx context.Context, t *testing.T, registry, id string) (left chan struct{}) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	left = make(chan struct{})
	t.Cleanup(func() { <-left })
	go func() {
		defer close(left)
		if err := serve(ctx, registry, id, listener); err != nil {
			t.Error(err)
		}
	}()
	probing, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for number := 0; probing.Err() == nil; number++ {
		if reply, _ := add(probing, registry, fmt.Sprint("probe-", number)); strings.HasPrefix(reply, id+" ") {
			return left
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("timed out waiting until", id, "answers")
	return left
}

func TestCountsMoveToAnotherMember(t *testing.T) {
	registry := regfasttest.StartRegistry(t).Addr
	addToAll := func(want string) {
		for _, key := range []string{"alice", "bob", "carol", "dave", "erin"} {
			if got, err := add(t.Context(), registry, key); got != want {
				t.Errorf("%s: got %q and %v, want %q", key, got, err, want)
			}
		}
	}
	ctx, stopFirst := context.WithCancel(t.Context())
	left := startCounter(ctx, t, registry, "c1")
	addToAll("c1 1")
	startCounter(t.Context(), t, registry, "c2")
	stopFirst()
	<-left
	addToAll("c2 2")
}
