// SPDX-License-Identifier: MIT

// These tests need the program registry, and a database. On Debian, "pg_virtualenv go test" starts a temporary one.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"regfast"
	"regfast/regfasttest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect(t *testing.T) *pgxpool.Pool {
	db := must(pgxpool.New(t.Context(), ""))
	t.Cleanup(db.Close)
	if err := db.Ping(t.Context()); err != nil {
		t.Fatalf("no database; set PGHOST, or run pg_virtualenv go test: %v", err)
	}
	return db
}

func openStore(t *testing.T) *store {
	return must(newStore(t.Context(), connect(t), &freshness{state: func() regfast.ClusterState { return regfast.Current }}, true))
}

func add(t *testing.T, s *store, key, text string) {
	t.Helper()
	if err := s.update(t.Context(), key, func(old []byte) ([]byte, error) { return slices.Concat(old, []byte(text)), nil }); err != nil {
		t.Error(err)
	}
}

func expectStored(t *testing.T, key, want string) {
	t.Helper()
	if got := string(must(openStore(t).get(t.Context(), key))); got != want {
		t.Errorf("the database has %q, want %q", got, want)
	}
}

func awaitRing(t *testing.T, client *regfast.Client, id string) {
	watch := must(client.Watch(group))
	defer watch.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var snapshot *regfast.Snapshot
	for {
		snapshot = must(watch.Next(ctx, snapshot))
		if member := snapshot.Member(id); member != nil && member.InRing {
			return
		}
	}
}

// startMember returns when the member is ready, and has then entered the ring.
func startMember(t *testing.T, client *regfast.Client, id string) (stop func()) {
	db, listener := connect(t), must(net.Listen("tcp", "127.0.0.1:0"))
	stopping, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- serve(stopping, client, db, id, listener) }()
	for isReady := false; !isReady; time.Sleep(10 * time.Millisecond) {
		response := must(http.Get("http://" + listener.Addr().String() + "/ready"))
		response.Body.Close()
		isReady = response.StatusCode == http.StatusOK
	}
	awaitRing(t, client, id)
	return func() {
		cancel()
		if err := <-result; err != nil {
			t.Error(err)
		}
	}
}

func TestNoOldCopyIsServedWhenKeysReturn(t *testing.T) {
	client := must(regfast.NewClient(regfasttest.StartRegistry(t).Addr, nil))
	defer client.Close()
	prefix := rand.Text()
	callAll := func(method, item, want string) {
		for i := range 30 {
			var got strings.Builder
			if err := call(client, method, fmt.Sprint(prefix, i), item, &got); err != nil || got.String() != want {
				t.Fatalf("%s of cart %d: got %q and %v, want %q", method, i, got.String(), err, want)
			}
		}
	}
	defer startMember(t, client, "c1")()
	callAll(http.MethodPost, "book", "")
	stop := startMember(t, client, "c2")
	callAll(http.MethodPost, "lamp", "")
	stop()
	callAll(http.MethodGet, "", "book\nlamp\n")
	callAll(http.MethodDelete, "", "")
	callAll(http.MethodGet, "", "")
}

func TestTwoHoldersLoseNoWrite(t *testing.T) {
	key := rand.Text()
	var writers sync.WaitGroup
	for _, s := range slices.Repeat([]*store{openStore(t), openStore(t)}, 20) {
		writers.Go(func() {
			err := errClaimed
			for errors.Is(err, errClaimed) { // Of two claims that overlap, the earlier one may be refused.
				err = s.update(t.Context(), key, func(old []byte) ([]byte, error) { return slices.Concat(old, []byte("x")), nil })
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	expectStored(t, key, strings.Repeat("x", 40))
}

func TestADelayedClaimDoesNotReplaceALaterOne(t *testing.T) {
	former, owner, key := openStore(t), openStore(t), rand.Text()
	delayed := must(former.db.Begin(t.Context())) // now() is the time at which a transaction began.
	defer delayed.Rollback(t.Context())
	add(t, owner, key, "a")
	args := pgx.NamedArgs{"key": key, "me": former.me, "random": 1, "stale_for": time.Duration(0)}
	if must(delayed.Exec(t.Context(), claimSQL, args)).RowsAffected() != 0 {
		t.Error("the delayed claim has taken the row")
	}
}

func TestAMemberThatIsCutOffKeepsOnlyUnclaimedRows(t *testing.T) {
	former, owner, moved, kept := openStore(t), openStore(t), rand.Text(), rand.Text()
	add(t, former, moved, "a")
	add(t, former, kept, "a")
	former.list.state = func() regfast.ClusterState { return regfast.Stale }
	former.list.lastCurrent = time.Now().Add(-time.Minute)
	add(t, owner, moved, "b")
	if data, err := former.get(t.Context(), moved); !errors.Is(err, errClaimed) {
		t.Errorf("got %q and %v, want a refusal", data, err)
	}
	add(t, former, kept, "c")
	expectStored(t, kept, "ac")
}

func TestAnOldCopyDoesNotRestoreAPurgedCart(t *testing.T) {
	former, owner, deleted, kept := openStore(t), openStore(t), rand.Text(), rand.Text()
	add(t, former, deleted, "old")
	add(t, former, kept, "old")
	if err := owner.update(t.Context(), deleted, func([]byte) ([]byte, error) { return nil, nil }); err != nil {
		t.Fatal(err)
	}
	const age = "UPDATE carts SET claimed = now() - interval '1 day' WHERE key IN ($1, $2)"
	must(owner.db.Exec(t.Context(), age, deleted, kept))
	if err := owner.purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	if rows := must(owner.db.Exec(t.Context(), age, deleted, kept)).RowsAffected(); rows != 1 {
		t.Errorf("%d rows remain, want 1", rows)
	}
	add(t, owner, deleted, "a")
	add(t, former, deleted, "b")
	expectStored(t, deleted, "ab")
	expectStored(t, kept, "old")
}

func TestAPauseInterruptsFreshness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := freshness{state: func() regfast.ClusterState { return regfast.Current }}
		list.observe()
		time.Sleep(time.Minute)
		go every(t.Context(), observeInterval, func() { list.observe() })
		time.Sleep(time.Second)
		if currentFor, staleFor := list.observe(); currentFor != 0 || staleFor != time.Minute+time.Second {
			t.Errorf("after the pause, the list is current for %v and stale for %v", currentFor, staleFor)
		}
		time.Sleep(recoveryDelay)
		if currentFor, staleFor := list.observe(); currentFor != time.Second || staleFor != 0 {
			t.Errorf("after the delay, the list is current for %v and stale for %v", currentFor, staleFor)
		}
	})
}
