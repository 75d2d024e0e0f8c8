// SPDX-License-Identifier: MIT

package backend

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"regfast/cmd/regfast-proxy/internal/forward"
	rt "regfast/internal/registrytest"
)

const (
	short = 10 * time.Millisecond
	never = time.Hour

	wholeRequest = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nab"
	wholeReply   = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	endlessReply = "HTTP/1.1 200 OK\r\n\r\n"
)

// A testWrite is one request, for which the test plays both the client and the server.
type testWrite struct {
	*WriteForwarder
	t              *testing.T
	client, server net.Conn
	// body is the request's body as the server gets it, after its first byte.
	body        io.Reader
	endMoveTime func()
	releases    atomic.Int32
}

func startWrite(t *testing.T, request string, timeout, handoverTimeout time.Duration) *testWrite {
	port := rt.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close()
	rewrite := func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: port.Addr().String()}) }
	moveCtx, endMoveTime := context.WithCancel(context.Background())
	x := &testWrite{t: t, endMoveTime: endMoveTime}
	inspect := func(*http.Response) error { return nil }
	x.WriteForwarder = NewWriteForwarder(forward.NewReverseProxy(nil, rewrite, inspect), timeout, handoverTimeout, 1)
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The frontend prepares an upload in the same way.
		http.NewResponseController(w).EnableFullDuplex()
		w.Header().Set("Connection", "close")
		r = r.WithContext(r.Context())
		r.Body = io.NopCloser(r.Body)
		if r.URL.Path == "/buffered" {
			bufferBody(r)
		}
		x.Serve(moveCtx, w, r, func() { x.releases.Add(1) })
	}))
	t.Cleanup(sidecar.Close)
	x.client = rt.Must(net.Dial("tcp", sidecar.Listener.Addr().String()))
	io.WriteString(x.client, request)
	x.server = rt.Must(port.Accept())
	for _, conn := range []net.Conn{x.client, x.server} {
		conn.SetDeadline(time.Now().Add(rt.Timeout))
		t.Cleanup(func() { conn.Close() })
	}
	x.body = rt.Must(http.ReadRequest(bufio.NewReader(x.server))).Body
	rt.Must(io.CopyN(io.Discard, x.body, 1))
	return x
}

// bufferBody does what the frontend does with a body that fits into its buffer.
func bufferBody(r *http.Request) {
	body := string(rt.Must(io.ReadAll(r.Body)))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil }
	r.Body = rt.Must(r.GetBody())
}

func (x *testWrite) expectStatus(status int) *http.Response {
	x.t.Helper()
	response := rt.Must(http.ReadResponse(bufio.NewReader(x.client), nil))
	if response.StatusCode != status {
		x.t.Fatalf("the status is %d, and not %d", response.StatusCode, status)
	}
	return response
}

func (x *testWrite) expectKept() {
	x.t.Helper()
	time.Sleep(10 * short)
	if x.releases.Load() != 0 {
		x.t.Fatal("the key was released while the server was working")
	}
}

func (x *testWrite) expectRelease(cutReplies uint64) {
	x.t.Helper()
	rt.Until(x.t, "the key is released", func() bool { return x.releases.Load() == 1 })
	if x.CutReplies.Load() != cutReplies {
		x.t.Errorf("%d replies were cut", x.CutReplies.Load())
	}
}

func TestOnlyTheServerEndsAWriteBeforeItsReply(t *testing.T) {
	x := startWrite(t, wholeRequest, short, short)
	rt.Must(io.ReadAll(x.body))
	rt.Must(io.ReadAll(x.expectStatus(504).Body))
	x.client.Close()
	x.endMoveTime()
	x.expectKept()
	x.server.SetReadDeadline(time.Now().Add(short))
	if _, err := x.server.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Errorf("the server's connection has ended: %v", err)
	}
	x.server.Close()
	x.expectRelease(0)
}

func TestAWriteKeepsItsKeyUntilTheEndOfItsReply(t *testing.T) {
	for _, hasDeparted := range []bool{false, true} {
		x := startWrite(t, wholeRequest, never, never)
		if hasDeparted {
			x.client.Close()
		}
		x.expectKept()
		io.WriteString(x.server, strings.TrimSuffix(wholeReply, "k"))
		x.expectKept()
		io.WriteString(x.server, "k")
		x.expectRelease(0)
		if !hasDeparted {
			rt.Must(io.ReadAll(x.expectStatus(200).Body))
		}
	}
}

func TestABufferedBodyIsSentWholeAfterItsClientHasGone(t *testing.T) {
	// The kernel's buffers cannot take that much.
	const size = 8 << 20
	head := fmt.Sprintf("POST /buffered HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", size)
	x := startWrite(t, head+strings.Repeat("a", size), never, never)
	x.client.Close()
	rt.Until(t, "the request is abandoned", func() bool { return x.Abandoned.Load() == 1 })
	if _, err := io.Copy(io.Discard, x.body); err != nil {
		t.Errorf("the body has broken off: %v", err)
	}
	io.WriteString(x.server, wholeReply)
	x.expectRelease(0)
}

func TestAnUnfinishedUploadIsHalfClosed(t *testing.T) {
	chunked := "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n"
	for _, request := range []string{strings.TrimSuffix(wholeRequest, "b"), chunked} {
		expectHalfClose := func(x *testWrite) {
			if _, err := io.ReadAll(x.body); err != io.ErrUnexpectedEOF {
				t.Fatalf("the server has got %v", err)
			}
			x.expectKept()
		}
		stalled := startWrite(t, request, never, short)
		stalled.endMoveTime()
		expectHalfClose(stalled)
		stalled.server.Close()
		stalled.expectRelease(0)
		stalled.expectStatus(503)

		departed := startWrite(t, request, never, never)
		departed.client.Close()
		expectHalfClose(departed)
		io.WriteString(departed.server, wholeReply)
		departed.expectRelease(0)
	}
}

func TestAReplyThatNobodyReadsCannotHoldUpAMove(t *testing.T) {
	x := startWrite(t, wholeRequest, never, short)
	go io.Copy(x.server, io.MultiReader(strings.NewReader(endlessReply), rand.Reader))
	response := x.expectStatus(200)
	x.expectKept()
	x.endMoveTime()
	x.expectRelease(1)
	if _, err := io.Copy(io.Discard, response.Body); err == nil {
		t.Error("the reply seems complete")
	}
}

func TestAnEndlessReplyDoesNotOutliveItsClientForEver(t *testing.T) {
	x := startWrite(t, wholeRequest, short, short)
	io.WriteString(x.server, endlessReply)
	x.client.Close()
	x.expectRelease(1)
}

func TestAReplyThatBeginsLateGetsAMoment(t *testing.T) {
	x := startWrite(t, wholeRequest, never, never)
	rt.Must(io.ReadAll(x.body))
	x.endMoveTime()
	io.WriteString(x.server, wholeReply)
	rt.Must(io.ReadAll(x.expectStatus(200).Body))
	x.expectRelease(0)
}

// The race detector checks this test.
func TestATimeoutMayCrossAnInformationalReply(t *testing.T) {
	x := startWrite(t, wholeRequest, short, never)
	go io.Copy(io.Discard, x.client)
	rt.Until(t, "the request is abandoned", func() bool {
		io.WriteString(x.server, strings.Repeat("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n", 100))
		return x.Abandoned.Load() == 1
	})
}

// The race that this test looks for has occurred in about one of 150 attempts.
func TestACloseTakesNoByteFromAReadInProgress(t *testing.T) {
	port := rt.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close()
	transport := NewReadTransport(never, 1, new(atomic.Int64))
	for range 1000 {
		conn := rt.Must(transport.DialContext(t.Context(), "tcp", port.Addr().String()))
		server := rt.Must(port.Accept())
		io.WriteString(conn, "request")
		received := make(chan string)
		go func() {
			data, _ := io.ReadAll(conn)
			received <- string(data)
		}()
		go func() {
			defer server.Close()
			io.ReadAll(server)
			io.WriteString(server, "reply")
		}()
		conn.Close()
		if text := <-received; !strings.HasPrefix("reply", text) {
			t.Fatalf("the read has returned %q", text)
		}
	}
}

func TestAClosedReadCountsUntilTheServerAnswersOrTimesOut(t *testing.T) {
	port := rt.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close()
	for _, timeout := range []time.Duration{never, time.Second} {
		var abandoned atomic.Int64
		conn := rt.Must(NewReadTransport(timeout, 1, &abandoned).DialContext(t.Context(), "tcp", port.Addr().String()))
		server := rt.Must(port.Accept())
		defer server.Close()
		io.WriteString(conn, "request")
		conn.Close()
		rt.Must(io.ReadAll(server))
		if timeout == never {
			time.Sleep(short)
			if abandoned.Load() != 1 {
				t.Error("the request is not counted")
			}
			io.WriteString(server, wholeReply)
		}
		rt.Until(t, "the request has ended", func() bool { return abandoned.Load() == 0 })
	}
}
