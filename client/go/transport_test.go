// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestTransport(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	watch := Must(client.Watch("web"))
	web := &http.Client{Transport: &regfast.Transport{Watch: watch}}
	defer web.CloseIdleConnections()
	serve := func(id string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if to := r.FormValue("to"); to != "" {
				http.Redirect(w, r, to, http.StatusFound)
			}
			fmt.Fprint(w, id, " ", r.Host)
		}))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	get := func(key, url string) (*http.Response, error) {
		return web.Do(Must(http.NewRequestWithContext(regfast.WithKey(ctx, key), "GET", url, nil)))
	}
	check := func(response *http.Response, want string) {
		t.Helper()
		defer response.Body.Close()
		if got := fmt.Sprintf("%s %s", Must(io.ReadAll(response.Body)), response.Request.URL); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	Check(join(ctx, client, service("gone")).Close())
	awaitError(t, func() error { return errOf(watch.Match(ctx, "")) }, regfast.ErrNotFound)
	wantError(t, errOf(get("key", "http://web/")), regfast.ErrNotFound)
	wantError(t, errOf(web.Get("http://web/")), regfast.ErrInvalid)

	for _, id := range []string{"a", "b", "c"} {
		join(ctx, client, regfast.Service{Group: "web", ID: id, Addr: serve(id)})
	}
	AwaitRing(t, watch, "a", "b", "c")
	byPath := &http.Client{Transport: &regfast.Transport{Watch: watch, Key: func(r *http.Request) string { return r.URL.Path }}}
	for i := range 30 {
		key := fmt.Sprint("/", i)
		owner := Must(watch.Match(ctx, key)).ID
		check(Must(get(key, "http://web/?to=/next")), owner+" web http://web/next")
		check(Must(byPath.Get("http://web"+key)), owner+" web http://web"+key)
	}
	outside := serve("outside")
	check(Must(get("key", "http://web/?to=http://"+outside)), "outside "+outside+" http://"+outside)
}

func TestRequestWithAnEmptyKeyGoesToAnyMember(t *testing.T) {
	s, served := newSite(t), map[string]bool{}
	for _, id := range []string{"a", "b", "c"} {
		s.serve(id, echo(id))
	}
	for range 100 {
		served[s.fetch(s.request("GET", "", nil))] = true
	}
	wantPrefix(t, fmt.Sprint(served), "map[a:true b:true c:true]")
}

// A wrapper hides the type of a transport, as instrumentation does.
type wrapper struct{ http.RoundTripper }

func TestRequestIsNotPassedToAProxy(t *testing.T) {
	s := newSite(t)
	member, proxy := httptest.NewServer(echo("member")), httptest.NewServer(echo("proxy"))
	defer member.Close()
	defer proxy.Close()
	join(s.ctx, s.Client(), regfast.Service{Group: "web", ID: "a", Addr: "member.test:80"}) // loopback has no proxy
	AwaitRing(t, s.watch, "a")
	base := func(proxyOf func(*http.Request) (*url.URL, error)) *http.Transport {
		servers := map[string]*httptest.Server{"member.test:80": member, "proxy.test:3128": proxy}
		return &http.Transport{Proxy: proxyOf, DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
			return net.Dial(network, servers[addr].Listener.Addr().String())
		}}
	}
	check := func(base http.RoundTripper, want string) {
		t.Helper()
		s.transport = &regfast.Transport{Watch: s.watch, Key: keyOf, Base: base}
		for range 20 {
			wantPrefix(t, s.fetch(s.request("GET", "key", nil)), want)
		}
	}
	const refusal = "regfast: invalid argument: an HTTP proxy cannot reach the owner of a key: " +
		"Transport.Base sends requests for member.test:80 to proxy.test:3128"
	check(base(http.ProxyFromEnvironment), "member") // TestMain exempts the group
	check(base(http.ProxyURL(Must(url.Parse("http://proxy.test:3128")))), refusal)
	check(wrapper{base(http.ProxyFromEnvironment)}, refusal)
	check(wrapper{base(nil)}, "member")
}

func TestSnapshotMatch(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	watch := Must(client.Watch("web"))
	a, b := join(ctx, client, service("a")), join(ctx, client, service("b"))
	AwaitRing(t, watch, "a", "b")
	both, want := watch.Snapshot(), Must(client.MatchMany(ctx, "web", keys(100)[3:]))
	Check(errors.Join(a.Close(), b.Close()))
	AwaitRing(t, watch)
	for i, key := range keys(100)[3:] {
		if got := Must(both.Match(key)); got != both.Member(want[i].ID) {
			t.Fatalf("%s: got %+v, want %+v", key, got, want[i])
		}
	}
	wantError(t, errOf(watch.Snapshot().Match("key")), regfast.ErrNotFound)

	other := service("c")
	other.Placement = "nginx"
	join(ctx, client, other)
	AwaitRing(t, watch, "c")
	wantError(t, errOf(watch.Snapshot().Match("key")), errors.ErrUnsupported)
}
