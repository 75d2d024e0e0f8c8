// SPDX-License-Identifier: MIT

package forward

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	rt "regfast/internal/registrytest"
)

// A sender returns each message only to a read that follows the end of the previous one.
type sender struct {
	messages [][]byte
	// bufferSizes has the size of the buffer of each read.
	bufferSizes []int
}

func (s *sender) Read(p []byte) (int, error) {
	s.bufferSizes = append(s.bufferSizes, len(p))
	if len(s.messages) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.messages[0])
	s.messages[0] = s.messages[0][n:]
	if len(s.messages[0]) == 0 {
		s.messages = s.messages[1:]
	}
	return n, nil
}

// relayAll relays messages of the given sizes, and returns the size of the buffer of each read.
func relayAll(t *testing.T, sizes ...int) []int {
	t.Helper()
	var from sender
	for _, size := range sizes {
		message := make([]byte, size)
		rand.Read(message)
		from.messages = append(from.messages, message)
	}
	sent := slices.Concat(from.messages...)
	var to bytes.Buffer
	total, err := relay(&to, &from)
	if err != nil || total != int64(len(sent)) || !bytes.Equal(to.Bytes(), sent) {
		t.Fatalf("%v: %d bytes were copied, %v", sizes, total, err)
	}
	return from.bufferSizes
}

func TestAnIdleWebSocketKeepsABufferThatFitsItsLastMessage(t *testing.T) {
	for size, expected := range map[int]int{1: 1 << 10, 1000: 1 << 10, 1500: 8 << 10, 8000: 8 << 10, 9000: 32 << 10, 1e6: 32 << 10} {
		for _, previous := range []int{1, 4000, 100_000} {
			bufferSizes := relayAll(t, previous, size)
			if kept := bufferSizes[len(bufferSizes)-1]; kept != expected {
				t.Errorf("after %d and %d bytes, the buffer has %d", previous, size, kept)
			}
		}
	}
}

func TestOnlyTheFirstMessageOfASizeTakesAnAdditionalRead(t *testing.T) {
	const count = 100
	for _, size := range []int{1, 1023, 1024, 1025, 2047, 8191, 8192, 8193, 9000, 32767, 32768, 32769, 100_000} {
		reads := len(relayAll(t, slices.Repeat([]int{size}, count)...))
		// One further read finds the end.
		readsOfCopy := count*((size-1)/copyBufferSize+1) + 1
		if reads > readsOfCopy+1 {
			t.Errorf("messages of %d bytes take %d reads, and %d with io.Copy", size, reads, readsOfCopy)
		}
	}
}

func TestARelayPassesOnTheDataBeforeAnError(t *testing.T) {
	broken := errors.New("broken")
	from := iotest.DataErrReader(io.MultiReader(strings.NewReader("last"), iotest.ErrReader(broken)))
	var to strings.Builder
	if _, err := relay(&to, from); err != broken || to.String() != "last" {
		t.Errorf("got %q, %v", to.String(), err)
	}
	reader, closed := io.Pipe()
	reader.Close()
	if _, err := relay(closed, rand.Reader); err != io.ErrClosedPipe {
		t.Errorf("a failed write has ended with %v", err)
	}
}

// A watchedConn records the size of the buffer of its latest read.
type watchedConn struct {
	net.Conn
	bufferSize atomic.Int64
}

func (c *watchedConn) Read(p []byte) (int, error) {
	c.bufferSize.Store(int64(len(p)))
	return c.Conn.Read(p)
}

// A later version of ReverseProxy could copy in another way, which would silently double the memory of a WebSocket.
func TestTheProxyUsesTheRelayInBothDirections(t *testing.T) {
	server, pipeEnd := net.Pipe()
	defer server.Close()
	proxyEnd := &watchedConn{Conn: pipeEnd}
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return proxyEnd, nil }}
	rewrite := func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: "server"}) }
	proxy := httptest.NewServer(NewReverseProxy(transport, rewrite, func(*http.Response) error { return nil }))
	defer proxy.Close()
	client := rt.Must(net.Dial("tcp", proxy.Listener.Addr().String()))
	defer client.Close()
	client.SetDeadline(time.Now().Add(rt.Timeout))
	server.SetDeadline(time.Now().Add(rt.Timeout))

	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	io.WriteString(client, "GET / HTTP/1.1\r\nHost: a\r\n"+upgrade)
	rt.Must(http.ReadRequest(bufio.NewReader(server)))
	io.WriteString(server, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
	rt.Must(http.ReadResponse(bufio.NewReader(client), nil))

	smallest := socketBuffers[0].size
	rt.Until(t, "the proxy waits for the server with a small buffer", func() bool { return proxyEnd.bufferSize.Load() == int64(smallest) })
	message := make([]byte, 4*smallest)
	rt.Must(client.Write(message))
	// A read from a pipe returns the data of at most one write.
	if size := rt.Must(server.Read(message)); size > smallest {
		t.Errorf("the proxy has waited for the client with a buffer of at least %d bytes", size)
	}
}
