// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestMiddleware(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	cluster.Options.Timeout, cluster.Options.StaleAfter = 5*time.Second, time.Second
	client, members := cluster.Client(), map[string]*regfast.Registration{}
	for _, id := range []string{"a1", "a2", "b1"} {
		s := service(id)
		s.Meta = map[string]string{"zone": id[:1]}
		members[id] = join(ctx, client, s)
	}
	watch := Must(client.Watch("web"))
	AwaitRing(t, watch, "a1", "a2", "b1")
	check := func(member *regfast.Registration, key string, isServed bool, accept ...regfast.Accept) {
		t.Helper()
		request, reply := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		request.Header.Set("Key", key)
		regfast.Middleware(member, keyOf, echo("served"), accept...).ServeHTTP(reply, request)
		got := fmt.Sprint(reply.Code, reply.Header()["Regfast-Misdirected"], strings.Contains(reply.Body.String(), "served"))
		wantPrefix(t, got, map[bool]string{true: "200 [] true", false: "421 [1] false"}[isServed])
	}
	checkAll := func() {
		for id, member := range members {
			check(member, "", true)
			for _, key := range keys(30)[3:] {
				isOwner := Must(watch.Match(ctx, key)).ID == id
				check(member, key, isOwner)
				check(member, key, isOwner || Must(watch.MatchWith(ctx, key, regfast.MatchOptions{Zone: id[:1]})).ID == id, regfast.AcceptZone)
				check(member, key, true, regfast.AcceptSpread)
			}
		}
	}
	checkAll()
	gone := service("gone")
	gone.StartUnhealthy = true
	member := join(ctx, client, gone)
	check(member, "key", false, regfast.AcceptSpread)
	member.Close()
	check(member, "key", false)

	cluster.Signal(0, syscall.SIGKILL)
	Until(t, "the copy is stale", func() bool { return watch.State() == regfast.Stale })
	checkAll()

	cluster.Options.Timeout = 10 * time.Millisecond
	reply := httptest.NewRecorder()
	regfast.Middleware(Must(cluster.Client().Register(service("new"))), func(*http.Request) string { return "key" }, echo("served")).
		ServeHTTP(reply, httptest.NewRequest("GET", "/", nil))
	wantPrefix(t, fmt.Sprint(reply.Code), "503")
}

func TestRefusedRequestIsRepeatedAtTheNewOwner(t *testing.T) {
	s := newSite(t)
	listener := Listen(t, NewIP()+":0")
	old := join(s.ctx, s.Client(), regfast.Service{Group: "web", ID: "a", Addr: listener.Addr().String()})
	arrived, moved, guarded := make(chan bool, 3), make(chan bool), regfast.Middleware(old, keyOf, echo("old"))
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrived <- true
		<-moved
		guarded.ServeHTTP(w, r)
	}))
	AwaitRing(t, s.watch, "a")
	get := s.start(s.request("GET", "key", nil))
	post := s.start(s.request("POST", "key", strings.NewReader(" body")))
	upload := s.start(s.request("POST", "key", streamed(" body")))
	for range 3 {
		<-arrived
	}
	s.serve("a", echo("new"))
	Until(t, "the old member knows", func() bool { return old.CheckOwner(s.ctx, "key") != nil })
	close(moved)
	wantPrefix(t, <-get, "new")
	wantPrefix(t, <-post, "new body")
	wantPrefix(t, <-upload, "421")
}

func TestWhichRefusalsAreRepeated(t *testing.T) {
	s := newSite(t)
	var count, refusals atomic.Int64
	key := "" // without one, the handler may refuse by itself
	s.serve("a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if count.Add(1) <= refusals.Load() {
			w.Header().Set("Regfast-Misdirected", r.Header.Get("Mark"))
			w.WriteHeader(http.StatusMisdirectedRequest)
		}
		fmt.Fprint(w, "a")
	}))
	fetch := func(mark string, n int64) string {
		count.Store(0)
		refusals.Store(n)
		request := s.request("POST", key, strings.NewReader("body"))
		request.Header.Set("Mark", mark)
		return fmt.Sprint(s.fetch(request), " after ", count.Load())
	}
	wantPrefix(t, fetch("1", 3), "a after 4") // the member's copy is behind
	wantPrefix(t, fetch("", 3), "421 <nil> after 1")

	s.Options.StaleAfter = time.Second
	s.transport = &regfast.Transport{Watch: Must(s.Client().Watch("web")), Key: keyOf}
	wantPrefix(t, fetch("1", 20), "421")

	key = "key" // the handler has run, and passes on the refusal of a later hop
	wantPrefix(t, fetch("1", 3), "421 <nil> after 1")
}

// tests/system/library/test_go_http.py does this with processes on separate hosts, and measures the time.
func TestRollingRestartAndDeadHost(t *testing.T) {
	s := newSite(t)
	ids, members := []string{"a", "b", "c", "d", "e"}, map[string]httpMember{}
	var executed, sent atomic.Int64
	start := func(id string) {
		members[id] = s.serve(id, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { executed.Add(1) }))
	}
	for _, id := range ids {
		start(id)
	}
	var callers sync.WaitGroup
	defer callers.Wait()
	running, stop := context.WithCancel(s.ctx)
	defer stop()
	var inFlight sync.RWMutex // is locked in place of a drain delay
	for range 4 {
		callers.Go(func() {
			for ; running.Err() == nil; time.Sleep(2 * time.Millisecond) {
				inFlight.RLock()
				if got := s.fetch(s.request("POST", fmt.Sprint(sent.Add(1)), strings.NewReader("body"))); got != "" {
					t.Error("a request has failed:", got)
				}
				inFlight.RUnlock()
			}
		})
	}
	for _, id := range ids {
		goal := sent.Load() + 100
		Until(t, "enough requests are sent", func() bool { return sent.Load() >= goal })
		Check(members[id].SetWeight(s.ctx, 0))
		s.await(id, func(m *regfast.Member) bool { return !m.InRing })
		inFlight.Lock()
		Check(members[id].Registration.Close())
		inFlight.Unlock()
		Check(members[id].server.Close())
		start(id)
	}
	stop()
	callers.Wait()
	if executed.Load() != sent.Load() {
		t.Errorf("%d requests were executed %d times", sent.Load(), executed.Load())
	}

	members["c"].DropAll()
	var results []<-chan string
	for _, key := range keys(50)[3:] {
		results = append(results, s.start(s.request("GET", key, nil)))
	}
	s.Fail("c")
	for _, result := range results {
		if got := <-result; got != "" {
			t.Error("a request has failed:", got)
		}
	}
}

func TestAnOfferOfHTTP2OrTLSIsNoStream(t *testing.T) {
	for upgrade, want := range map[string]bool{"": false, "h2c": false, "TLS/1.2": false, "websocket": true} {
		if got := regfast.IsUpgrade(http.Header{"Upgrade": {upgrade}}); got != want {
			t.Errorf("Upgrade %q: got %v", upgrade, got)
		}
	}
}
