// SPDX-License-Identifier: MIT

package regfast_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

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
	s.HandoverTimeout = 30 * time.Second
	running, ended := make(chan bool), make(chan bool)
	old := startKeeper(t, client, s, func(w http.ResponseWriter, r *http.Request) {
		cases[r.URL.Path].before(w)
		running <- true
		<-r.Context().Done()
		cases[r.URL.Path].after(w)
	})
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
