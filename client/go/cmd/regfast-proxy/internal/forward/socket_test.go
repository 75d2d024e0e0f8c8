// SPDX-License-Identifier: MIT

package forward

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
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

// A peer is the proxy's end of a connection.
type peer struct {
	net.Conn
	// bufferSize is that of the latest read.
	bufferSize   atomic.Int64
	isHalfClosed atomic.Bool
}

func newPeer() (proxyEnd *peer, testEnd net.Conn) {
	proxyEnd = &peer{}
	proxyEnd.Conn, testEnd = net.Pipe()
	return proxyEnd, testEnd
}

func (p *peer) Read(buffer []byte) (int, error) {
	p.bufferSize.Store(int64(len(buffer)))
	return p.Conn.Read(buffer)
}

func (p *peer) CloseWrite() error {
	p.isHalfClosed.Store(true)
	return nil
}

// A departedPeer has closed its connection, but its last bytes have not been read yet.
type departedPeer struct {
	net.Conn
	unread io.Reader
}

func (p departedPeer) Read(buffer []byte) (int, error) { return p.unread.Read(buffer) }
func (departedPeer) Write([]byte) (int, error)         { return 0, syscall.EPIPE }
func (departedPeer) Close() error                      { return nil }

// An upgrade is the ResponseWriter and the transport of a request that becomes a WebSocket.
type upgrade struct {
	http.ResponseWriter
	client, server net.Conn
}

var upgradeHeader = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}

func (u upgrade) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return u.client, bufio.NewReadWriter(nil, bufio.NewWriter(io.Discard)), nil
}

func (u upgrade) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Header: upgradeHeader, Body: u.server}, nil
}

// startWebSocket lets a proxy copy between two connections. It returns when both directions wait.
func startWebSocket(client, server net.Conn) {
	u := upgrade{httptest.NewRecorder(), client, server}
	request := httptest.NewRequest("GET", "/", nil)
	request.Header = upgradeHeader
	proxy := NewReverseProxy(u, func(*httputil.ProxyRequest) {}, func(*http.Response) error { return nil })
	go proxy.ServeHTTP(u, request)
	synctest.Wait()
}

// A later version of ReverseProxy could copy in another way, which would silently double the memory of a WebSocket.
func TestTheProxyWaitsWithSmallBuffersAndPassesAHalfCloseOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		toClient, client := newPeer()
		toServer, server := newPeer()
		defer server.Close()
		startWebSocket(toClient, toServer)
		for _, conn := range []*peer{toClient, toServer} {
			if size := conn.bufferSize.Load(); size != int64(socketBuffers[0].size) {
				t.Errorf("the proxy waits with a buffer of %d bytes", size)
			}
		}
		client.Close()
		synctest.Wait()
		if !toServer.isHalfClosed.Load() {
			t.Error("the server has got no half-close")
		}
	})
}

func TestTheLastMessageOfAPeerSurvivesAFailedWriteToIt(t *testing.T) {
	for _, isClient := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			message := strings.Repeat("a", 20_000)
			departed := departedPeer{unread: strings.NewReader(message)}
			proxyEnd, survivor := net.Pipe()
			if isClient {
				startWebSocket(departed, proxyEnd)
			} else {
				startWebSocket(proxyEnd, departed)
			}
			io.WriteString(survivor, "too late")
			synctest.Wait()
			if received := rt.Must(io.ReadAll(survivor)); string(received) != message {
				t.Errorf("only %d bytes have arrived", len(received))
			}
			// The direction with the failed write must end too.
			time.Sleep(lingerTime)
		})
	}
}
