// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"crypto/rand"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// A mapper is an exclusive member with a map. Its encoder and decoder pass their bytes on without a copy.
type mapper struct {
	*regfast.Registration
	*regfast.Map[[]byte]
}

func unchanged(value []byte) ([]byte, error) { return value, nil }

// failOnRequest fails for the values "error" and "panic".
func failOnRequest(value []byte) ([]byte, error) {
	switch string(value) {
	case "error":
		return nil, io.EOF
	case "panic":
		panic("as requested")
	}
	return value, nil
}

func startMapper(t *testing.T, c *regfast.Client, s regfast.Service, encode, decode func([]byte) ([]byte, error)) mapper {
	values := regfast.NewMap(encode, decode)
	s.Exclusive = &regfast.Exclusive{Map: values}
	return mapper{serveExclusive(t, c, s, nil), values}
}

func (m mapper) ready(t *testing.T) mapper {
	t.Helper()
	Until(t, "the member has its keys", func() bool { return m.Ready() == nil && m.Member() != nil && m.Member().InRing })
	return m
}

func (m mapper) append(ctx context.Context, key, text string) error {
	return errOf(m.Update(ctx, key, func(value []byte, _ bool) ([]byte, error) { return append(value, text...), nil }))
}

func (m mapper) want(ctx context.Context, t *testing.T, key, want string) {
	t.Helper()
	if got, exists, err := m.Get(ctx, key); string(got) != want || exists != (want != "") || err != nil {
		t.Errorf("%s: got %q, %t and %v, want %q", key, got, exists, err, want)
	}
}

func panics(call func()) (hasPanicked bool) {
	defer func() { hasPanicked = recover() != nil }()
	call()
	return false
}

func TestAMapBelongsToOneRegistration(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	wantError(t, regfast.NewMap(unchanged, unchanged).Delete(ctx, "key"), regfast.ErrNotReady)
	m := startMapper(t, client, s, unchanged, unchanged).ready(t)
	for _, s.Exclusive = range []*regfast.Exclusive{
		{Map: m.Map},
		{Map: (*regfast.Map[int])(nil)},
		{Map: regfast.NewMap(unchanged, nil)},
		{Map: regfast.NewMap(unchanged, unchanged), Drop: func(regfast.Keys) {}},
	} {
		s.Exclusive.Secret = Secret
		wantError(t, errOf(client.Register(s)), regfast.ErrInvalid)
	}

	Check(m.append(ctx, "key", "1"))
	admission := Must(m.Acquire(ctx, "key"))
	wantError(t, errOf(m.Update(ctx, "key", func([]byte, bool) ([]byte, error) { return nil, m.Close() })), regfast.ErrClosed)
	wantError(t, m.Delete(ctx, "key"), regfast.ErrClosed)
	m.want(ctx, t, "key", "1")
	admission.Release()
	_, _, err := m.Get(ctx, "key")
	wantError(t, err, regfast.ErrClosed)
}

func TestTheCleanupOfAWebSocketMovesWithItsKey(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	old := mapper{Map: regfast.NewMap(unchanged, unchanged)}
	s.Exclusive = &regfast.Exclusive{Map: old.Map}
	cleanUp := func(r *http.Request) {
		time.Sleep(100 * time.Millisecond) // This gives the key time to move too early.
		if err := old.append(r.Context(), r.URL.Path[1:], "left"); err != nil {
			t.Errorf("%s: %v", r.URL.Path, err)
		}
	}
	handlers := map[string]func(*http.Request, net.Conn){
		"context": func(r *http.Request, conn net.Conn) {
			<-r.Context().Done()
			conn.Close()
			cleanUp(r)
		},
		"reader": func(r *http.Request, conn net.Conn) {
			io.Copy(io.Discard, conn)
			conn.Close()
			cleanUp(r)
		},
		"writer": func(r *http.Request, conn net.Conn) {
			io.Copy(conn, rand.Reader)
			conn.Close()
			cleanUp(r)
		},
		"goroutine": func(r *http.Request, conn net.Conn) {
			go func() {
				io.Copy(io.Discard, conn)
				cleanUp(r)
				conn.Close()
			}()
		},
	}
	hijacked := make(chan bool)
	old.Registration = serveExclusive(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		Check(err)
		hijacked <- true
		handlers[r.URL.Path[1:]](r, conn)
	})
	old.SetGrace(time.Second)
	old.ready(t)
	for key := range handlers {
		visitor := Must(net.Dial("tcp", old.Addr()))
		defer visitor.Close()
		Must(io.WriteString(visitor, "GET /"+key+" HTTP/1.1\r\nHost: web\r\nUpgrade: websocket\r\n\r\n"))
		<-hijacked
	}
	successor := startMapper(t, client, service("b"), unchanged, unchanged).ready(t)
	Check(old.Shutdown(ctx))
	for key := range handlers {
		successor.want(ctx, t, key, "left")
	}
}

func TestUpdatesAreAtomic(t *testing.T) {
	ctx := begin(t)
	m := startMapper(t, Start(t, 1).Client(), service("a"), failOnRequest, unchanged).ready(t)
	set := func(value string, err error) error {
		return errOf(m.Update(ctx, "key", func(old []byte, _ bool) ([]byte, error) {
			clear(old)
			return []byte(value), err
		}))
	}
	clear(Must(m.Update(ctx, "key", func([]byte, bool) ([]byte, error) { return []byte("1"), nil })))
	wantError(t, set("2", io.ErrNoProgress), io.ErrNoProgress)
	wantError(t, set("error", nil), io.EOF)
	wantError(t, set(strings.Repeat("x", 16<<20+1), nil), regfast.ErrInvalid)
	wantError(t, m.append(ctx, strings.Repeat("x", regfast.MaxKeySize+1), "1"), regfast.ErrInvalid)
	if !panics(func() { set("panic", nil) }) {
		t.Error("the panic has not reached the caller")
	}

	var writers sync.WaitGroup
	Must(m.Update(ctx, "key", func(value []byte, _ bool) ([]byte, error) {
		for range 50 {
			writers.Go(func() { Check(m.append(ctx, "key", "3")) })
		}
		for _, other := range someKeys {
			Check(m.append(ctx, other, "not blocked"))
		}
		m.want(ctx, t, "key", "1")
		return append(value, '2'), nil
	}))
	writers.Wait()
	m.want(ctx, t, "key", "12"+strings.Repeat("3", 50))
	Check(m.Delete(ctx, "key"))
	m.want(ctx, t, "key", "")
	if m.Len() != len(someKeys) || m.CountKeysInUse() != 0 {
		t.Errorf("the map has %d values, and %d keys in use", m.Len(), m.CountKeysInUse())
	}
}

func TestANestedUpdateOfOneKeyFails(t *testing.T) {
	ctx, s := begin(t), service("a")
	m := startMapper(t, Start(t, 1).Client(), s, unchanged, unchanged).ready(t)
	m.SetLockTimeout(time.Millisecond)
	_, err := m.Update(ctx, "key", func([]byte, bool) ([]byte, error) { return nil, m.Delete(ctx, "key") })
	wantError(t, err, context.DeadlineExceeded)
	Check(m.Delete(ctx, "key"))
}

func TestAnAdmittedRequestUsesItsKeyUntilItEnds(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	old := startMapper(t, client, s, unchanged, unchanged).ready(t)
	requests := []regfast.Admission{Must(old.Acquire(ctx, "request")), Must(old.Acquire(ctx, "request"))}
	streaming, stream, err := old.AcquireContext(ctx, "stream", true)
	Check(err)
	successor := startMapper(t, client, s, unchanged, unchanged)
	<-streaming.Done()
	wantError(t, old.append(streaming, "other", "1"), regfast.ErrMisdirected)
	Until(t, "the other keys have moved", func() bool { return successor.CheckOwner(ctx, "other") == nil })
	for i := range requests {
		Check(old.append(ctx, "request", "1"))
		requests[i].Release()
	}

	// An update that outlasts its request still moves with the key, but admits no further access.
	Must(old.Update(streaming, "stream", func([]byte, bool) ([]byte, error) {
		stream.Release()
		wantError(t, old.Delete(streaming, "stream"), regfast.ErrMisdirected)
		successor.want(ctx, t, "request", "11")
		return []byte("last"), nil
	}))
	successor.want(ctx, t, "stream", "last")
	wantError(t, old.append(ctx, "request", "1"), regfast.ErrMisdirected)
	Until(t, "the old map is empty", func() bool { return old.Len()+old.CountKeysInUse() == 0 })
}

func TestAValueThatCannotBeDecodedStaysWithItsSender(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("b")
	a := startMapper(t, client, service("a"), unchanged, unchanged).ready(t)
	var isRepaired atomic.Bool
	b := startMapper(t, client, s, unchanged, func(value []byte) ([]byte, error) {
		if isRepaired.Load() {
			return value, nil
		}
		return failOnRequest(value)
	}).ready(t)
	values, unused := map[string]string{}, []string{"error", "panic", "valid"}
	for _, key := range someKeys {
		if len(unused) > 0 && a.append(ctx, key, unused[0]) == nil {
			values[key], unused = unused[0], unused[1:]
		}
	}
	Check(a.SetWeight(ctx, 0))
	Until(t, "only the valid value has moved", func() bool { return a.Len() == 2 && b.Len() == 1 && b.HandoverStats().MessagesFailed > 1 })
	isRepaired.Store(true)
	Check(a.Shutdown(ctx))
	for key, value := range values {
		b.want(ctx, t, key, value)
	}
}

func TestAMapMovesInBatchesWhileItIsWritten(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"v2", "crc32"} {
		t.Run(placement, func(t *testing.T) {
			s := service("a")
			s.Placement = placement
			moveWhileWriting(begin(t), t, s)
		})
	}
}

func moveWhileWriting(ctx context.Context, t *testing.T, s regfast.Service) {
	client, values := Start(t, 1).Client(), map[string]string{}
	a := startMapper(t, client, s, unchanged, unchanged).ready(t)
	for _, key := range someKeys {
		values[key] = strings.Repeat(key, 5000)
		Check(a.append(ctx, key, values[key]))
	}
	s.ID = "b"
	b := startMapper(t, client, s, unchanged, unchanged)
	moving, done := context.WithCancel(ctx)
	defer done()
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; moving.Err() == nil; i++ {
			if key := someKeys[i%50]; a.append(moving, key, "+") == nil || b.append(moving, key, "+") == nil {
				values[key] += "+"
			}
			time.Sleep(time.Millisecond)
		}
	})
	b.ready(t)
	Check(a.Shutdown(ctx))
	done()
	writer.Wait()
	for key, value := range values {
		b.want(ctx, t, key, value)
	}
	if got := b.HandoverStats(); got.Received < 4 || got.Resets+got.Conflicts != 0 || b.Len() != len(values) {
		t.Errorf("got %+v, and %d values", got, b.Len())
	}
}

func TestAMapExchangesEntriesWithPackAndInstall(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	first := startMapper(t, client, s, unchanged, unchanged).ready(t)
	Check(first.append(ctx, "key", "value"))
	s.Exclusive = &regfast.Exclusive{Batches: true}
	second := startKeeper(t, client, s, nil)
	awaitError(t, second.Ready, nil)
	second.want(t, map[string][]string{"key": {"value"}})
	third := startMapper(t, client, s, unchanged, unchanged).ready(t)
	third.want(ctx, t, "key", "value")
	if got := third.HandoverStats().Received; got < 2 {
		t.Errorf("Batches has caused %d transfers", got)
	}
}

func TestRangesContainTheKeysInAnyPlacement(t *testing.T) {
	set, a, b := regfast.KeysOf("a", "b", "a"), regfast.Position("v2", "a"), regfast.Position("v2", "b")
	if !set.Includes("a") || !set.Includes("b") || set.Includes("c") {
		t.Error("the set does not have exactly its keys")
	}
	for placement, want := range map[string]map[uint64]uint64{"v2": {a: a, b: b}, "crc32": {0: math.MaxUint64}} {
		if got := maps.Collect(set.Ranges(placement)); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", placement, got, want)
		}
		for range regfast.KeysOf().Ranges(placement) {
			t.Error("the empty set has a range")
		}
	}
}
