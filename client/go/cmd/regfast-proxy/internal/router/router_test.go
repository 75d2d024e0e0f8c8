// SPDX-License-Identifier: MIT

package router

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/frontend"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	rt "regfast/internal/registrytest"
)

// The group's name is not valid as a host name.
const group = "a:b"

func TestRefusalsOfBufferedBodiesAreRepeated(t *testing.T) {
	var calls atomic.Int32
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := rt.Must(io.ReadAll(r.Body))
		call := calls.Add(1)
		if call%2 == 1 {
			forward.Refuse(w)
			return
		}
		w.Write(body)
	}))
	defer member.Close()
	client := rt.Start(t, 1).Client()
	watch := rt.Must(rt.Must(client.Register(regfast.Service{Group: group, ID: "a", Addr: member.Listener.Addr().String()})).Watch())
	rt.AwaitRing(t, watch, "a")
	c := &frontend.Config{Group: group, Listen: "127.0.0.1:0", Limits: frontend.Limits{Requests: 10}, BodyBuffer: 5, Timeout: rt.Timeout}
	// With this source, a JSON body is buffered however slow the host is.
	rt.Check(c.Key.Set("chat&missing=any"))
	router := rt.Must(c.Serve(frontend.NewHandler(c, telemetry.NewMetrics(), newForwarder(c, watch))))
	defer router.Close()

	small := rt.Must(http.Post("http://"+router.Addr, "", strings.NewReader("{}")))
	if body := rt.Must(io.ReadAll(small.Body)); small.StatusCode != 200 || string(body) != "{}" {
		t.Errorf("status %d, %q", small.StatusCode, body)
	}
	large := rt.Must(http.Post("http://"+router.Addr, "", strings.NewReader("too large")))
	if large.StatusCode != 503 || large.Header.Get("Retry-After") == "" || calls.Load() != 3 {
		t.Errorf("status %d after %d calls", large.StatusCode, calls.Load())
	}
}

func TestOnlySidecarsKeepIdleConnectionsForLong(t *testing.T) {
	client := rt.Start(t, 1).Client()
	watch := rt.Must(client.Watch(group))
	transport := newMemberTransport(&frontend.Config{}, watch)
	addr := net.JoinHostPort(rt.NewIP(), "1")
	rt.Must(client.Register(regfast.Service{Group: group, ID: "a", Addr: addr, Meta: map[string]string{forward.SidecarMetaKey: "sidecar"}}))
	rt.AwaitRing(t, watch, "a")
	toSidecar := transport.choose().IdleConnTimeout
	rt.Must(client.Register(regfast.Service{Group: group, ID: "b", Addr: addr + "0"}))
	rt.AwaitRing(t, watch, "a", "b")
	if toServer := transport.choose().IdleConnTimeout; toSidecar != 30*time.Second || toServer != time.Second {
		t.Error(toSidecar, toServer)
	}
}

func TestAMoveIsNotTakenForAWrongKey(t *testing.T) {
	for share, isExpected := range map[string]bool{"0": false, "empty": false, "joining": true, "0.0421": true} {
		member := regfast.Member{State: "alive", NextWeight: -1, Meta: map[string]string{"exclusive-handover": share}}
		if isMoving(&member) != isExpected {
			t.Errorf("%s: expected %v", share, isExpected)
		}
	}
}
