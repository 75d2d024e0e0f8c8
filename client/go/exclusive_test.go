// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

var someKeys = keys(200)[3:]

// A keeper is an exclusive member with a list of values for each key.
type keeper struct {
	*regfast.Registration
	mu      sync.Mutex
	entries map[string][]string
	resets  map[string]string // the last reason by key
	packed  atomic.Int64
	refuses atomic.Int64 // this many entries
}

func startKeeper(t *testing.T, c *regfast.Client, s regfast.Service, handler http.HandlerFunc) *keeper {
	k, x := &keeper{entries: map[string][]string{}, resets: map[string]string{}}, regfast.Exclusive{}
	if s.Exclusive != nil {
		x = *s.Exclusive
	}
	x.Pack = func(keys regfast.Keys, add func(string, []byte) error) (err error) {
		for key, values := range k.all() {
			for _, value := range values {
				if keys.Includes(key) && err == nil {
					k.packed.Add(1)
					err = add(key, []byte(value))
				}
			}
		}
		return err
	}
	x.Install = func(key string, value []byte) error {
		if k.refuses.Add(-1) == 0 {
			return io.EOF
		}
		k.append(key, string(value))
		return nil
	}
	x.Drop = func(keys regfast.Keys) {
		k.mu.Lock()
		defer k.mu.Unlock()
		maps.DeleteFunc(k.entries, func(key string, _ []string) bool { return keys.Includes(key) })
	}
	x.Reset = func(keys regfast.Keys, reason string) {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, key := range someKeys {
			if keys.Includes(key) {
				k.resets[key] = reason
			}
		}
	}
	listener := Must(net.Listen("tcp", NewIP()+":0"))
	s.Addr, s.Exclusive = listener.Addr().String(), &x
	if s.HandoverTimeout == 0 {
		s.HandoverTimeout = Timeout
	}
	k.Registration = Must(c.Register(s))
	server := &http.Server{Handler: regfast.Middleware(k.Registration, func(r *http.Request) string { return r.URL.Path[1:] }, handler)}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return k
}

func (k *keeper) all() map[string][]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.entries)
}

func (k *keeper) append(key, value string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.entries[key] = append(slices.Clip(k.entries[key]), value)
}

func (k *keeper) reasons() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.resets)
}

// awaitAll waits until the member holds all of someKeys.
func (k *keeper) awaitAll(ctx context.Context, t *testing.T) {
	t.Helper()
	Until(t, "the member holds all keys", func() bool {
		return !slices.ContainsFunc(someKeys, func(key string) bool { return k.CheckOwner(ctx, key) != nil })
	})
}

// fill gives each key two entries.
func (k *keeper) fill(ctx context.Context, t *testing.T) map[string][]string {
	Until(t, "the member has seen its ring", func() bool { return k.Member() != nil && k.Member().Meta["exclusive-handover"] == "0" })
	for _, key := range someKeys {
		admission := Must(k.Acquire(ctx, key))
		k.append(key, "first of "+key)
		k.append(key, "second")
		admission.Release()
	}
	return k.all()
}

func (k *keeper) want(t *testing.T, entries map[string][]string) {
	t.Helper()
	if got := k.all(); !maps.EqualFunc(got, entries, slices.Equal) {
		t.Errorf("got the entries %v, want %v", got, entries)
	}
}

func TestExclusiveOptionsAreChecked(t *testing.T) {
	client := Must(regfast.NewClient(registries, nil))
	defer client.Close()
	for text, change := range map[string]func(*regfast.Service){
		"Drop are required":  func(s *regfast.Service) { s.Exclusive.Drop = nil },
		"at least 16 bytes":  func(s *regfast.Service) { s.Exclusive.SecondSecret = "short" },
		"either it or":       func(s *regfast.Service) { s.Handover = func(context.Context, *regfast.Transfer) error { return nil } },
		"SlowStart with":     func(s *regfast.Service) { s.SlowStart = time.Second },
		"needs v2 or crc32":  func(s *regfast.Service) { s.Placement = "nginx" },
		"set by the library": func(s *regfast.Service) { s.Meta = map[string]string{"exclusive-handover": "0"} },
	} {
		s := service("a")
		s.Exclusive = &regfast.Exclusive{Pack: func(regfast.Keys, func(string, []byte) error) error { return nil },
			Install: func(string, []byte) error { return nil }, Drop: func(regfast.Keys) {}}
		change(&s)
		if err := errOf(client.Register(s)); !errors.Is(err, regfast.ErrInvalid) || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestAnAdmissionDelaysTheTransferOfItsKey(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"v2", "crc32"} {
		t.Run(placement, func(t *testing.T) {
			ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
			s.Placement = placement
			old := startKeeper(t, client, s, nil)
			entries, key := old.fill(ctx, t), someKeys[0]
			admissions := make([]regfast.Admission, 20) // more than find a slot
			for i := range admissions {
				admissions[i] = Must(old.Acquire(ctx, key))
			}
			successor := startKeeper(t, client, s, nil)
			successor.refuses.Store(7) // so that the transfer is repeated
			Until(t, "the key stops", func() bool { return !Must(old.Ownership(ctx, key)).Mine })
			wantError(t, old.CheckOwner(ctx, someKeys[1]), regfast.ErrMisdirected)
			for i := range admissions {
				old.append(key, fmt.Sprint(i))
				entries[key] = append(entries[key], fmt.Sprint(i))
				admissions[i].Release()
				admissions[i].Release()
				time.Sleep(time.Millisecond)
			}
			successor.awaitAll(ctx, t)
			successor.want(t, entries)
			Until(t, "the old entries are dropped", func() bool { return len(old.all()) == 0 })
			Check(old.Shutdown(ctx))
			if got := successor.HandoverStats(); got != (regfast.HandoverStats{Received: 1}) {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestAWeightDuringShutdownLosesNoKey(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("b")
	a := startKeeper(t, client, service("a"), nil)
	entries := a.fill(ctx, t)
	s.DrainDelay = 2 * time.Second
	b := startKeeper(t, client, s, nil)
	Until(t, "b has its keys", func() bool { return b.HandoverStats().Received == 1 })
	result := make(chan error, 1)
	go func() { result <- b.Shutdown(ctx) }()
	a.awaitAll(ctx, t)
	wantError(t, b.SetWeight(ctx, 900), regfast.ErrClosed)
	Check(<-result)
	a.awaitAll(ctx, t)
	a.want(t, entries)
}

func TestAcquireDoesNotAllocate(t *testing.T) {
	k := startKeeper(t, Start(t, 1).Client(), service("a"), nil)
	k.awaitAll(t.Context(), t)
	if count := testing.AllocsPerRun(1000, func() {
		admission, _ := k.Acquire(t.Context(), "key")
		admission.Release()
	}); count != 0 {
		t.Error("allocations:", count)
	}
}

func TestStreamsEndAtOnceAndLongRequestsLater(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 20 * time.Second
	ended := make(chan string, 2)
	var old *keeper
	old = startKeeper(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
		wantError(t, context.Cause(r.Context()), regfast.ErrKeyMoved)
		old.append(r.URL.Path[1:], "last")
		ended <- r.Header.Get("Accept")
	})
	old.awaitAll(ctx, t)
	AwaitRing(t, Must(old.Watch()), "a")
	for _, accept := range []string{"text/plain", "text/event-stream"} {
		request := Must(http.NewRequestWithContext(ctx, "GET", "http://"+old.Addr()+"/key", nil))
		request.Header.Set("Accept", accept)
		defer Must(new(http.Transport).RoundTrip(request)).Body.Close()
	}
	successor := startKeeper(t, client, s, nil)
	if first := <-ended; first != "text/event-stream" {
		t.Error("the first request to end accepts", first)
	}
	successor.awaitAll(ctx, t)
	successor.want(t, map[string][]string{"key": {"last", "last"}})
}

func TestARequestThatNeverEndsCostsOnlyItsKey(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 10 * time.Second
	old := startKeeper(t, client, s, nil)
	entries, stuck := old.fill(ctx, t), someKeys[0]
	admission := Must(old.Acquire(ctx, stuck))
	successor := startKeeper(t, client, s, nil)
	successor.awaitAll(ctx, t)
	old.want(t, map[string][]string{stuck: entries[stuck]})
	admission.Release()
	delete(entries, stuck)
	successor.want(t, entries)
	if got := successor.reasons(); !maps.Equal(got, map[string]string{stuck: "timeout"}) || old.HandoverStats().Failed != 1 {
		t.Errorf("got the resets %v, and %+v", got, old.HandoverStats())
	}
}

func TestARequestThatNeverEndsDoesNotBlockTheReturnOfOtherKeys(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 10 * time.Second
	a := startKeeper(t, client, s, nil)
	entries, stuck := a.fill(ctx, t), someKeys[0]
	admission := Must(a.Acquire(ctx, stuck))
	defer admission.Release()
	s.ID = "b"
	b := startKeeper(t, client, s, nil)
	Check(a.SetWeight(ctx, 0))
	b.awaitAll(ctx, t)

	Check(a.SetWeight(ctx, 1000))
	Check(b.Shutdown(ctx))
	a.want(t, entries)
	admission.Release()
	a.awaitAll(ctx, t)
	delete(entries, stuck)
	a.want(t, entries)
	if got := a.reasons(); got[stuck] != "timeout" || got[someKeys[1]] != "new_group" {
		t.Error("got the resets", got)
	}
}

func TestASilentClientDoesNotCostItsKey(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 40 * time.Second
	started := make(chan bool)
	old := startKeeper(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		started <- true
		_, err := io.ReadAll(r.Body)
		for chunk := make([]byte, 1<<20); err == nil; {
			_, err = w.Write(chunk)
		}
	})
	entries := old.fill(ctx, t)
	for i, size := range []int{1, 0} { // one handler waits for the body, and the other for a reader
		conn := Must(net.Dial("tcp", old.Addr()))
		defer conn.Close()
		Must(fmt.Fprintf(conn, "POST /%s HTTP/1.1\r\nHost: web\r\nAccept: text/event-stream\r\nContent-Length: %d\r\n\r\n", someKeys[i], size))
		<-started
	}
	successor := startKeeper(t, client, s, nil)
	successor.awaitAll(ctx, t)
	if got := successor.reasons(); len(got) > 0 {
		t.Error("got the resets", got)
	}
	successor.want(t, entries)
}

func TestAFirstCopyIsNotPackedAgain(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = time.Hour
	a := startKeeper(t, client, s, nil)
	entries := a.fill(ctx, t)
	s.ID, s.Exclusive = "b", &regfast.Exclusive{FirstCopy: true}
	b := startKeeper(t, client, s, nil)
	Until(t, "b has its keys", func() bool { return b.HandoverStats().Received == 1 && len(a.all())+len(b.all()) == len(entries) })
	moved := int64(2 * len(b.all()))
	Check(b.Shutdown(ctx))
	a.awaitAll(ctx, t)
	a.want(t, entries)
	if moved == 0 || a.packed.Load() != moved || b.packed.Load() != moved {
		t.Errorf("%d entries have moved twice, but %d and %d were packed", moved, a.packed.Load(), b.packed.Load())
	}
}

func TestKeysAreResetAfterCloseAndAChangeOfThePlacement(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	start := func(id, placement string) *keeper {
		s := service(id)
		s.Placement, s.HandoverTimeout = placement, 15*time.Second
		k := startKeeper(t, client, s, nil)
		Check(k.Wait(ctx))
		return k
	}
	a, b := start("a", "v2"), start("b", "v2")
	Until(t, "b has its keys", func() bool { return b.HandoverStats().Received == 1 })
	Check(b.Close())
	a.awaitAll(ctx, t)
	if reasons := slices.Collect(maps.Values(a.reasons())); !slices.Contains(reasons, "crash") || slices.Contains(reasons, "timeout") {
		t.Error("got the reasons", reasons)
	}

	c := start("c", "v2")
	Until(t, "c has its keys", func() bool { return c.HandoverStats().Received == 1 })
	group := []*keeper{a, c, start("d", "crc32"), start("e", "crc32"), start("f", "crc32")}
	Until(t, "each key is held by its owner in crc32", func() bool {
		return Must(a.Watch()).Snapshot().Placement == "crc32" && !slices.ContainsFunc(group, func(k *keeper) bool {
			return slices.ContainsFunc(someKeys, func(key string) bool {
				o, err := k.Ownership(ctx, key)
				return err != nil || o.Mine != (o.Addr == k.Addr())
			})
		})
	})
	if reasons := slices.Collect(maps.Values(a.reasons())); !slices.Contains(reasons, "placement") {
		t.Error("got the reasons", reasons)
	}
}

func TestADeletedMemberStillHandsOver(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	a := startKeeper(t, cluster.Client(), service("a"), nil)
	entries := a.fill(ctx, t)
	b := startKeeper(t, cluster.Client(), service("b"), nil)
	Until(t, "b has its keys", func() bool { return b.HandoverStats().Received == 1 })
	request := Must(http.NewRequest("DELETE", fmt.Sprintf("http://%s/v1/groups/web/members/a?instance=%d", cluster.Addrs[0], a.Member().Instance), nil))
	Must(new(http.Transport).RoundTrip(request)).Body.Close()
	awaitError(t, a.Err, regfast.ErrDeleted)
	b.awaitAll(ctx, t)
	b.want(t, entries)
}
