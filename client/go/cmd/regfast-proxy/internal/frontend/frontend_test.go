// SPDX-License-Identifier: MIT

package frontend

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
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/telemetry"
	rt "regfast/internal/registrytest"
)

const bufferSize = 2 * smallBodySize

type testProxy struct {
	*Handler
	t    *testing.T
	addr string
}

func newConfig(source string, maxRequests int) *Config {
	c := &Config{
		Listen:        "127.0.0.1:0",
		Limits:        Limits{Requests: maxRequests, Spare: 2},
		BodyBuffer:    bufferSize,
		Timeout:       time.Hour,
		HeaderTimeout: time.Hour,
	}
	rt.Check(c.Key.Set(source))
	return c
}

func start(t *testing.T, source string, maxRequests int) testProxy {
	return startBefore(t, newConfig(source, maxRequests), http.HandlerFunc(echo))
}

func startBefore(t *testing.T, c *Config, next http.Handler) testProxy {
	handler := NewHandler(c, telemetry.NewMetrics(), next)
	server := rt.Must(c.Serve(handler))
	t.Cleanup(func() { server.Close() })
	return testProxy{handler, t, server.Addr}
}

// echo returns each piece of the body at once. For the path /stream, it then keeps the reply open.
func echo(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Key", keys.Of(r))
	w.WriteHeader(http.StatusOK)
	piece := make([]byte, 100)
	for {
		n, err := r.Body.Read(piece)
		w.Write(piece[:n])
		http.NewResponseController(w).Flush()
		if err != nil {
			break
		}
	}
	if r.URL.Path == "/stream" {
		<-r.Context().Done()
	}
}

func (p testProxy) send(text string) net.Conn {
	client := rt.Must(net.Dial("tcp", p.addr))
	p.t.Cleanup(func() { client.Close() })
	client.SetDeadline(time.Now().Add(rt.Timeout))
	io.WriteString(client, text)
	return client
}

func head(target, headers string) string {
	return "POST " + target + " HTTP/1.1\r\nHost: a\r\n" + headers + "\r\n"
}

func withLength(target, body string) string {
	return head(target, fmt.Sprintf("Content-Length: %d\r\n", len(body))) + body
}

func inOneChunk(target, body string) string {
	return head(target, "Transfer-Encoding: chunked\r\n") + fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)
}

func (p testProxy) expect(status int, client net.Conn) *http.Response {
	p.t.Helper()
	response := rt.Must(http.ReadResponse(bufio.NewReader(client), nil))
	if response.StatusCode != status {
		p.t.Fatalf("the status is %d, and not %d", response.StatusCode, status)
	}
	return response
}

func (p testProxy) expectText(response *http.Response, text string) {
	p.t.Helper()
	got, err := io.ReadAll(io.LimitReader(response.Body, int64(len(text))))
	if string(got) != text {
		p.t.Fatalf("got %.40q, %v", got, err)
	}
}

func isClosed(client net.Conn) bool {
	_, err := io.Copy(io.Discard, client)
	return !os.IsTimeout(err)
}

func (p testProxy) takeWholeBudget() {
	rt.Until(p.t, "all buffers are released", func() bool { return p.bodyBudget.TryAcquire(bodiesInBudget * bufferSize) })
}

func TestAPathKeepsItsEscapesBesideAnyByte(t *testing.T) {
	p := startBefore(t, newConfig("segment=1", 1000), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Key", keys.Of(r))
		w.Header().Set("Path", r.URL.EscapedPath())
		w.WriteHeader(http.StatusOK)
	}))
	for c := '!'; c <= 0xff; c++ {
		if strings.ContainsRune("#%?\x7f", c) {
			continue
		}
		raw := string([]byte{byte(c)})
		reply := p.expect(200, p.send(withLength("/a%3Bb/c%2fd"+raw, ""))).Header
		rest, isKept := strings.CutPrefix(reply.Get("Path"), "/a%3Bb/c%2fd")
		if !isKept || rest != raw && rest != fmt.Sprintf("%%%02X", c) || reply.Get("Key") != "a;b" {
			t.Errorf("%q: %v", raw, reply)
		}
	}
	p.expect(400, p.send(withLength("/a%2Fb/c|d", "")))
}

func TestReservedPathsAreNotForwarded(t *testing.T) {
	for path, status := range map[string]int{
		"/.regfast/keys": 404, "/.regfast/handover": 404, "//.regfast/keys": 404, "/a/../.regfast/keys": 404,
		"/%2Eregfast%2Fkeys": 404, "/%252Eregfast/keys": 404, "/.REGFAST/keys": 404, `/\.regfast\keys`: 404,
		"/.regfast;a/keys": 404, "http://a/.regfast/keys": 404, "a:b": 400, "/a#b": 400, "/a.regfast": 200, "/100%25": 200,
	} {
		t.Run(path, func(t *testing.T) {
			p := start(t, "query=room", 1)
			p.expect(status, p.send(head(path+"?room=a", "")))
		})
	}
}

func TestHeaderFieldsAreLimited(t *testing.T) {
	p := start(t, "url", 10)
	p.expect(200, p.send(head("/", strings.Repeat("A: b\r\n", 99)+"X-Forwarded-For: a\r\n")))
	p.expect(431, p.send(head("/", strings.Repeat("A: b\r\n", 100))))
	p.expect(431, p.send(head("/", strings.Repeat("A: b\r\n", http.DefaultMaxHeaderValueCount))))
}

func TestRequestsBeyondTheLimitGet503(t *testing.T) {
	p := start(t, "url", 1)
	stream := p.send(head("/stream", ""))
	p.expect(200, stream)
	for range 10 {
		if refusal := p.expect(503, p.send(head("/", ""))); !refusal.Close || refusal.Header.Get("Retry-After") == "" {
			t.Fatal(refusal)
		}
	}
	stream.Close()
	rt.Until(t, "the stream ends", func() bool { return p.openRequests.Load() == 0 })
	p.expect(200, p.send(head("/", "")))
}

func TestIdleConnectionsMakeRoom(t *testing.T) {
	p := start(t, "url", 5)
	upload := p.send(head("/", "Transfer-Encoding: chunked\r\n") + "1\r\na\r\n")
	reply := p.expect(200, upload)
	finished := p.send(head("/", ""))
	rt.Must(io.ReadAll(p.expect(200, finished).Body))
	silent := p.send("")
	for range 10 {
		p.send("GET /")
	}
	p.expect(200, p.send(head("/", "")))
	if !isClosed(finished) || !isClosed(silent) {
		t.Error("the oldest idle connections are still open")
	}
	io.WriteString(upload, "1\r\nb\r\n")
	p.expectText(reply, "ab")
}

func TestUnfinishedLargeHeadersAreLimited(t *testing.T) {
	p := start(t, "url", 1000)
	var closed atomic.Int32
	large := head("/", "A: "+strings.Repeat("b", largeHeaderSize)+"\r\n")
	for range maxLargeHeaders + 5 {
		client := p.send(strings.TrimSuffix(large, "\r\n"))
		go func() {
			if isClosed(client) {
				closed.Add(1)
			}
		}()
	}
	rt.Until(t, "the excess is closed", func() bool { return closed.Load() == 5 })
	p.expect(200, p.send(large))
}

func TestRepliesCloseTheirConnectionsDuringTheDrain(t *testing.T) {
	p := start(t, "url", 10)
	before := p.expect(200, p.send(head("/", "")))
	p.Drain()
	after := p.expect(200, p.send(head("/", "")))
	if before.Close || !after.Close {
		t.Error(before, after)
	}
}

func TestBodiesShareOneBudget(t *testing.T) {
	body := `{"room": "a"}` + strings.Repeat(" ", 4000)
	for source, statusWhenFull := range map[string]int{"json=room": 503, "query=room": 200, "chat&missing=any": 200} {
		p := start(t, source, 10)
		const nearlyAll = bodiesInBudget*bufferSize - firstBufferSize
		rt.Check(p.bodyBudget.Acquire(t.Context(), nearlyAll))
		response := p.expect(statusWhenFull, p.send(withLength("/?room=a", body)))
		if statusWhenFull == 200 {
			p.expectText(response, body)
		}
		p.bodyBudget.Release(nearlyAll)
		p.expectText(p.expect(200, p.send(withLength("/?room=a", body))), body)
		p.takeWholeBudget()
	}
}

func TestOpenRepliesKeepNoBuffers(t *testing.T) {
	p := start(t, "url", 10)
	for _, size := range []int{10, smallBodySize, bufferSize, 2 * bufferSize} {
		body := strings.Repeat("a", size)
		p.expectText(p.expect(200, p.send(inOneChunk("/stream", body))), body)
	}
	p.takeWholeBudget()
}

func TestOnlyASmallBodyOutlastsItsShareOfTheBudget(t *testing.T) {
	p := start(t, "json=room", 1)
	r := httptest.NewRequest("POST", "/", strings.NewReader(strings.Repeat("a", smallBodySize+1)))
	buffer := &bodyBuffer{budget: p.bodyBudget, limit: bufferSize}
	rt.Check(buffer.fill(r, &p.config.Key))
	buffer.makeRepeatable(r)
	data := weak.Make(&buffer.data[0])
	buffer.release()
	rt.Until(t, "the body is freed", func() bool {
		runtime.GC()
		return data.Value() == nil
	})
	runtime.KeepAlive(r)
}

func TestASmallBodyIsWrittenTogetherWithItsHeader(t *testing.T) {
	body := fmt.Sprintf("%*s", 3000, `{"room":"a"}`)
	for _, request := range []string{withLength("/", body), inOneChunk("/", body)} {
		server, proxyEnd := net.Pipe()
		defer server.Close()
		server.SetDeadline(time.Now().Add(rt.Timeout))
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return proxyEnd, nil }}
		c := newConfig("json=room", 1)
		rewrite := func(r *httputil.ProxyRequest) { c.Headers.Rewrite(r, "http", "server") }
		p := startBefore(t, c, forward.NewReverseProxy(transport, rewrite, func(*http.Response) error { return nil }))
		client := p.send(request)
		// A read from a pipe returns the data of at most one write.
		written := make([]byte, bufferSize)
		size := rt.Must(server.Read(written))
		if !strings.HasSuffix(string(written[:size]), "\r\n\r\n"+body) {
			t.Errorf("the first write has %q", written[:size])
		}
		io.WriteString(server, "HTTP/1.1 204 No Content\r\n\r\n")
		p.expect(204, client)
		p.takeWholeBudget()
	}
}

func TestABodyWithTheKeyMustFitTheBuffer(t *testing.T) {
	p := start(t, "json=room", 10)
	for size, status := range map[int]int{bufferSize: 200, bufferSize + 1: 413} {
		body := fmt.Sprintf("%*s", size, `{"room":"a"}`)
		p.expect(status, p.send(withLength("/", body)))
		p.expect(status, p.send(inOneChunk("/", body)))
	}
}

func TestAChatKeepsItsKeyWhenItOutgrowsTheBuffer(t *testing.T) {
	p := start(t, "chat", 10)
	const beginning = `{"messages": [{"role": "user", "content": "Hi"}`
	body := beginning + `, {"role": "user", "content": "` + strings.Repeat("a", 2*bufferSize) + `"}]}`
	small := p.expect(200, p.send(withLength("/", beginning+"]}")))
	large := p.expect(200, p.send(withLength("/", body)))
	p.expectText(large, body)
	if small.Header.Get("Key") != large.Header.Get("Key") {
		t.Error(small, large)
	}
}

func TestASlowBodyIsPassedOnBeforeItsEnd(t *testing.T) {
	for _, source := range []string{"url", "chat&missing=any"} {
		p := start(t, source, 10)
		client := p.send(head("/", "Content-Length: 6\r\n") + "ab")
		reply := p.expect(200, client)
		p.expectText(reply, "ab")
		for _, piece := range []string{"cd", "ef"} {
			io.WriteString(client, piece)
			p.expectText(reply, piece)
		}
		p.takeWholeBudget()
	}
}

// ReverseProxy closes the body before it returns.
func TestAStalledUploadDoesNotDelayAnErrorReply(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	c := newConfig("url", 1)
	rewrite := func(r *httputil.ProxyRequest) { c.Headers.Rewrite(r, "http", "server") }
	p := startBefore(t, c, forward.NewReverseProxy(&http.Transport{DialContext: refuse}, rewrite, nil))
	p.expect(502, p.send(head("/", "Content-Length: 2\r\n")+"a"))
}

// The goroutine that sends an upload to the next hop can outlive the handler.
func TestAnUploadCannotBeReadOnceItIsClosed(t *testing.T) {
	for size, expected := range map[int64]error{1: http.ErrBodyReadAfterClose, 3: io.EOF} {
		body := &upload{source: strings.NewReader("ab"), control: http.NewResponseController(httptest.NewRecorder())}
		rt.Must(io.ReadAll(io.LimitReader(body, size)))
		body.Close()
		if n, err := body.Read(make([]byte, 1)); n != 0 || err != expected {
			t.Errorf("got %d bytes and %v, and not %v", n, err, expected)
		}
	}
}

func TestAStalledStreamOfHTTP2IsEnded(t *testing.T) {
	var hasEnded atomic.Bool
	c := newConfig("url", 1)
	c.Timeout = 100 * time.Millisecond
	server := httptest.NewUnstartedServer(NewHandler(c, telemetry.NewMetrics(), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.Copy(w, rand.Reader)
		hasEnded.Store(true)
	})))
	server.Listener = &listener{TCPListener: server.Listener.(*net.TCPListener), limits: c.Limits}
	server.Config.ConnContext = withConn
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	// On a busy host, the stream can end before its header.
	if response, err := server.Client().Get(server.URL); err == nil {
		defer response.Body.Close()
	}
	rt.Until(t, "the handler returns", hasEnded.Load)
}
