// SPDX-License-Identifier: MIT

package regfast_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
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
