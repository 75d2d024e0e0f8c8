// SPDX-License-Identifier: MIT

package regfast_test

import (
	"errors"
	"testing"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestAClientWorksUntilItsExclusiveMemberHasHandedOver(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	client := cluster.Client()
	old := startKeeper(t, client, service("a"), nil)
	entries := old.fill(ctx, t)
	s := service("plain")
	s.Group = "other"
	plain := Must(client.Register(s))
	Check(plain.Wait(ctx))

	admission := Must(old.Acquire(ctx, someKeys[0]))
	successor := startKeeper(t, cluster.Client(), service("b"), nil)
	Until(t, "a sees b", func() bool { return Must(old.Watch()).Snapshot().Member("b") != nil })
	closed := make(chan error, 1)
	go func() { closed <- client.Close() }()
	Until(t, "the other member has left", func() bool { return errors.Is(plain.Err(), regfast.ErrClosed) })

	// The request that delays the handover may still need the client.
	Check(errOf(client.Match(ctx, "registry-group", "key")))
	Check(errOf(Must(client.Watch("registry-group")).Match(ctx, "key")))
	wantError(t, errOf(client.Register(service("late"))), regfast.ErrClosed)
	admission.Release()

	Check(<-closed)
	successor.awaitAll(ctx, t)
	successor.want(t, entries)
	wantError(t, errOf(client.Match(ctx, "registry-group", "key")), regfast.ErrClosed)
}

func TestAClientClosesAnExclusiveMemberThatHasJustRegistered(t *testing.T) {
	client := Start(t, 1).Client()
	member := startKeeper(t, client, service("a"), nil)
	Check(client.Close())
	wantError(t, member.Err(), regfast.ErrClosed)
}
