// SPDX-License-Identifier: MIT

package regfast_test

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// outcome returns the status and the body of a reply, or "aborted".
func outcome(method, url string) string {
	request := Must(http.NewRequest(method, url, nil))
	request.Header.Set("Accept", "application/json, text/event-stream")
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "aborted"
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "aborted"
	}
	return fmt.Sprintf("%d %.7s", response.StatusCode, body)
}

func TestARequestThatAMoveEndsIsNoEmptySuccess(t *testing.T) {
	nothing := func(http.ResponseWriter) {}
	write := func(w http.ResponseWriter) { io.WriteString(w, "written") }
	status := func(code int) func(http.ResponseWriter) { return func(w http.ResponseWriter) { w.WriteHeader(code) } }
	events := func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
	}
	cases := map[string]struct {
		method        string
		before, after func(http.ResponseWriter) // the end of its context
		want          string
	}{
		"/silent":         {"POST", nothing, nothing, "503 regfast"},
		"/default-status": {"POST", nothing, status(200), "aborted"},
		"/finished":       {"POST", nothing, write, "200 written"},
		"/no-content":     {"POST", nothing, status(204), "204 "},
		"/own-error":      {"POST", status(500), nothing, "500 "},
		"/partial":        {"GET", write, nothing, "aborted"},
		"/late":           {"GET", nothing, write, "aborted"},
		"/events":         {"GET", events, write, "aborted"},
		"/posted-events":  {"POST", events, nothing, "aborted"},
	}
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	running, ended := make(chan bool), make(chan bool)
	old := startKeeper(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		cases[r.URL.Path].before(w)
		running <- true
		<-r.Context().Done()
		cases[r.URL.Path].after(w)
	})
	old.SetGrace(3 * time.Second)
	old.fill(ctx, t)
	for path, c := range cases {
		go func() {
			if got := outcome(c.method, "http://"+old.Addr()+path); got != c.want {
				t.Errorf("%s: got %q, want %q", path, got, c.want)
			}
			ended <- true
		}()
		<-running
	}
	startKeeper(t, client, s, nil)
	for range cases {
		<-ended
	}
}

func TestAHijackedConnectionKeepsItsKeyUntilItIsClosed(t *testing.T) {
	ctx, client := begin(t), Start(t, 1).Client()
	hijacked := make(chan net.Conn)
	old := startKeeper(t, client, service("a"), func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		Check(err)
		hijacked <- conn
	})
	entries := old.fill(ctx, t)
	visitor := Must(net.Dial("tcp", old.Addr()))
	defer visitor.Close()
	Must(io.WriteString(visitor, "GET /room HTTP/1.1\r\nHost: web\r\nUpgrade: websocket\r\n\r\n"))
	conn := <-hijacked
	successor := startKeeper(t, client, service("a"), nil)
	Check(conn.SetReadDeadline(time.Now().Add(Timeout)))
	_, err := conn.Read(make([]byte, 1))
	wantError(t, err, net.ErrClosed)
	successor.awaitAll(ctx, t)
	old.append("room", "last")
	conn.Close()
	Check(successor.CheckOwner(ctx, "room"))
	entries["room"] = []string{"last"}
	successor.want(t, entries)
}

func TestARequestThatMayWriteGetsTheWholeLimit(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 10 * time.Second
	mayWrite := map[string]bool{"GET": false, "HEAD": false, "OPTIONS": false, "POST": true, "PUT": true, "DELETE": true}
	canceled := make(chan string, len(mayWrite))
	old := startKeeper(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
		canceled <- r.Method
	})
	old.fill(ctx, t)
	for method := range mayWrite {
		request := Must(http.NewRequestWithContext(ctx, method, "http://"+old.Addr()+"/key", nil))
		if method == "POST" {
			request.Header.Set("Upgrade", "websocket")
		}
		defer Must(new(http.Transport).RoundTrip(request)).Body.Close()
	}
	began := time.Now()
	startKeeper(t, client, s, nil)
	for range mayWrite {
		method := <-canceled
		elapsed := time.Since(began)
		hadWholeLimit := elapsed >= s.HandoverTimeout
		if hadWholeLimit != mayWrite[method] || elapsed > 2*s.HandoverTimeout {
			t.Errorf("%s was canceled after %v", method, elapsed)
		}
	}
}

// The member tries fallback receivers meanwhile, and must admit no further request for the key when it changes them.
func TestRequestsThatTakeTheWholeLimitCostALeavingMemberNoKey(t *testing.T) {
	ctx, client, s := begin(t), Start(t, 1).Client(), service("a")
	s.HandoverTimeout = 5 * time.Second
	owner := startKeeper(t, client, s, nil)
	entries := owner.fill(ctx, t)
	s.ID = "leaver"
	leaver := startKeeper(t, client, s, nil)
	Until(t, "the member is ready", func() bool { return leaver.Ready() == nil })
	s.ID = "broken"
	s.Exclusive = &regfast.Exclusive{Secret: "the secret of another group"}
	startKeeper(t, client, s, nil)

	key := slices.Collect(maps.Keys(leaver.all()))[0]
	admitted, admission, err := leaver.AcquireContext(ctx, key, false)
	Check(err)
	left := make(chan error, 1)
	go func() { left <- leaver.Shutdown(ctx) }()
	<-admitted.Done()
	// The member tries both other members in this time.
	time.AfterFunc(s.HandoverTimeout/2, admission.Release)
	wasServed := false
	for len(left) == 0 {
		wasServed = wasServed || leaver.CheckOwner(ctx, key) == nil
		time.Sleep(10 * time.Millisecond)
	}
	if wasServed {
		t.Error("the busy key was served again")
	}
	wantError(t, <-left, nil)
	owner.want(t, entries)
}
