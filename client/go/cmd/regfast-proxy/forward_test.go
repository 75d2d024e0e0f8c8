// SPDX-License-Identifier: MIT

package main

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"regfast"
	rt "regfast/internal/registrytest"
)

func testOptions(command, extra string) (*options, error) {
	required := map[string]string{"router": "-listen :1 ", "sidecar": "-addr :1 -port 2 "}
	return parseOptions(command, strings.Fields("-group rooms -key query=room "+required[command]+extra))
}

func record(handler http.Handler, method, target string, body io.Reader) *httptest.ResponseRecorder {
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, httptest.NewRequest(method, target, body))
	return recorder
}

func TestWrongOptionsAreNamed(t *testing.T) {
	for extra, text := range map[string]string{
		"-key room": "query=NAME", "-key segment=0": "from 1", "-key header=X-Real-IP": "reserved",
		"-mode stay": `-mode "stay"`, "-mode carry -delay 1s": "no effect", "-delay 1m": "raise -handover-timeout",
		"-port 1": "different ports", "-timeout 0": "-timeout 0s", "-drain -1s": "-drain -1s", "node": "follows --",
		"-check grpc://:1": "-check", "-stop-signal KILL": "expected HUP", "-tls-cert a": "-member-ca",
		"-ca system": "-secret-file", "-secret-file /dev/null": "one or two lines", "-trusted-proxies all": "networks",
	} {
		if _, err := testOptions("sidecar", extra); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", extra, err)
		}
	}
}

func TestReservedPathsAreNotForwarded(t *testing.T) {
	handler := newEntrance(rt.Must(testOptions("router", "")), http.RedirectHandler("/", http.StatusFound))
	for path, status := range map[string]int{
		"/.regfast/keys": 404, "/.regfast/handover": 404, "//.regfast/keys": 404, "/a/../.regfast/keys": 404,
		"/%2Eregfast%2Fkeys": 404, "/%252Eregfast/keys": 404, "/.REGFAST/keys": 404, `/\.regfast\keys`: 404,
		"/.regfast;a/keys": 404, "http://a/.regfast/keys": 404, "a:b": 400, "/a#b": 400, "/a.regfast": 302, "/100%25": 302,
	} {
		if got := record(handler, "POST", path+"?room=a", nil).Code; got != status {
			t.Errorf("%s: status %d", path, got)
		}
	}
}

func TestOnlyTrustedProxiesSetForwardingHeaders(t *testing.T) {
	const trusting = "-trusted-proxies 192.0.2.0/24" // has the address of httptest's requests
	for _, c := range []struct{ command, extra, client, host, scheme string }{
		{"router", "", "192.0.2.1", "example.com", "http"},
		{"sidecar", "", "192.0.2.1", "example.com", "http"},
		{"router", trusting, "given, 192.0.2.1", "given", "given"},
		{"sidecar", trusting, "given", "given", "given"},
	} {
		in := httptest.NewRequest("GET", "/", nil)
		for name := range strings.FieldsSeq("X-Forwarded-For X-Forwarded-Host X-Forwarded-Proto X_Forwarded_For X-Forwarded-Uri " +
			"Forwarded X-Real-IP X-Original-URL Regfast-Proxy-Key Regfast_Proxy_Key Regfast-Misdirected Upgrade Cookie") {
			in.Header.Set(name, "given")
		}
		out := in.Clone(t.Context())
		rt.Must(testOptions(c.command, c.extra)).rewrite(&httputil.ProxyRequest{In: in, Out: out}, "http", "next")
		expected := http.Header{"Cookie": {"given"}, "X-Forwarded-For": {c.client}, "X-Forwarded-Host": {c.host}, "X-Forwarded-Proto": {c.scheme}}
		if !reflect.DeepEqual(out.Header, expected) {
			t.Errorf("%+v: %v", c, out.Header)
		}
	}
}

func TestBodiesShareOneBudget(t *testing.T) {
	body := `{"room": "a"}` + strings.Repeat(" ", 4000)
	for source, statusWhenFull := range map[string]int{"json=room": 503, "query=room": 200} {
		echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) })
		handler := newEntrance(rt.Must(testOptions("router", "-body-buffer 4096 -key "+source)), echo)
		expect := func(status int) {
			got := record(handler, "POST", "/?room=a", strings.NewReader(body))
			if got.Code != status || status == 200 && got.Body.String() != body {
				t.Fatalf("%s: status %d, %q", source, got.Code, got.Body)
			}
		}
		const nearlyAll = bodiesInBudget*4096 - firstBufferSize
		rt.Check(handler.buffers.budget.Acquire(t.Context(), nearlyAll))
		expect(statusWhenFull)
		handler.buffers.budget.Release(nearlyAll)
		expect(200)
		if !handler.buffers.budget.TryAcquire(bodiesInBudget * 4096) {
			t.Errorf("%s: a buffer was not released", source)
		}
	}
}

func TestABodyWithTheKeyMustFitTheBuffer(t *testing.T) {
	handler := newEntrance(rt.Must(testOptions("router", "-body-buffer 12 -key json=room")), http.NotFoundHandler())
	for body, status := range map[string]int{`{"room":"a"}`: 404, `{"room":"ab"}`: 413} {
		for _, reader := range []io.Reader{strings.NewReader(body), io.MultiReader(strings.NewReader(body))} { // with and without a length
			if got := record(handler, "POST", "/", reader).Code; got != status {
				t.Errorf("%s: status %d", body, got)
			}
		}
	}
}

func TestTheRouterRepeatsRefusalsOfBufferedBodies(t *testing.T) {
	var calls atomic.Int32
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := rt.Must(io.ReadAll(r.Body))
		if calls.Add(1)%2 == 1 {
			refuse(w)
			return
		}
		w.Write(body)
	}))
	defer member.Close()
	const group = "a:b" // is no host name
	client := rt.Start(t, 1).Client()
	watch := rt.Must(rt.Must(client.Register(regfast.Service{Group: group, ID: "a", Addr: member.Listener.Addr().String()})).Watch())
	rt.AwaitRing(t, watch, "a")
	router := newRouter(rt.Must(testOptions("router", "-body-buffer 5 -group "+group)), watch)
	if got := record(router, "POST", "/?room=a", strings.NewReader("small")); got.Code != 200 || got.Body.String() != "small" {
		t.Errorf("status %d, %q", got.Code, got.Body)
	}
	got := record(router, "POST", "/?room=a", strings.NewReader("too large"))
	if got.Code != 503 || got.Header().Get("Retry-After") == "" || calls.Load() != 3 {
		t.Errorf("status %d, %q, after %d calls", got.Code, got.Body, calls.Load())
	}
}

func TestARefusalByTheServerIsNotRepeated(t *testing.T) {
	s := &sidecar{options: rt.Must(testOptions("sidecar", ""))}
	s.hooks = startHooks(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w) })
	response := record(s.newForwarder(nil), "POST", "/", nil).Result()
	if response.StatusCode != 421 || errors.Is(failIfRefused(response), regfast.ErrMisdirected) {
		t.Errorf("%+v", response)
	}
}

func TestAStalledStreamOfHTTP2IsEnded(t *testing.T) {
	var hasEnded atomic.Bool
	o := rt.Must(testOptions("router", "-timeout 100ms"))
	server := httptest.NewUnstartedServer(o.limitStreamStalls(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.Copy(w, rand.Reader)
		hasEnded.Store(true)
	})))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	if response, err := server.Client().Get(server.URL); err == nil { // on a busy host, the stream can end before its header
		defer response.Body.Close()
	}
	rt.Until(t, "the handler returns", hasEnded.Load)
}
