// SPDX-License-Identifier: MIT

package regfast_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestDialFollowsItsKey(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"v2", "nginx"} {
		t.Run(placement, func(t *testing.T) {
			s := newSite(t)
			dead := s.serveAs(regfast.Service{ID: "dead", Placement: placement}, echo("dead"))
			dead.DropAll()
			dialStarted, dialEnded := make(chan bool, 8), make(chan error, 1)
			trace := &httptrace.ClientTrace{
				ConnectStart: func(string, string) { dialStarted <- true },
				ConnectDone: func(_, addr string, err error) {
					if addr == dead.Registration.Addr() {
						dialEnded <- err
					}
				},
			}
			results := []<-chan string{
				s.start(s.request("POST", "key", strings.NewReader(" body")).WithContext(httptrace.WithClientTrace(s.ctx, trace))),
				s.start(s.request("POST", "key", streamed(" body"))),
				s.start(s.request("POST", "", streamed(" body"))),
			}
			<-dialStarted
			a := httptest.NewServer(echo("a")) // without the middleware, whose refusal would use up a body
			defer a.Close()
			join(s.ctx, s.Client(), regfast.Service{Group: "web", ID: "a", Addr: a.Listener.Addr().String(), Placement: placement})
			Check(dead.Registration.Close())
			for _, result := range results {
				wantPrefix(t, <-result, "a body")
			}
			if err := <-dialEnded; !strings.Contains(fmt.Sprint(err), "canceled") {
				t.Error("the dial has ended with", err)
			}
		})
	}
}

// net/http chooses at random between a connection and a cancellation, so this takes several rounds.
func TestAConnectionArrivesJustAsTheKeyMoves(t *testing.T) {
	s := newSite(t)
	var served atomic.Int64
	for round := range int64(8) {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "served ", served.Add(1)) })
		s.serve("a", handler)
		wantPrefix(t, s.fetch(s.request("POST", "key", nil)), "served") // leaves an idle connection
		move := sync.OnceFunc(func() {
			s.serve("a", handler)
			time.Sleep(200 * time.Millisecond) // for the attempt to notice
		})
		ctx := httptrace.WithClientTrace(s.ctx, &httptrace.ClientTrace{GetConn: func(string) { move() }})
		wantPrefix(t, s.fetch(s.request("POST", "key", nil).WithContext(ctx)), fmt.Sprint("served ", 2*round+2))
	}
}

// A slowMember starts its reply as the header Begin asks, and completes it when finish is closed.
type slowMember struct{ arrived, finish chan bool }

func (m slowMember) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var out io.Writer = w
	switch r.Header.Get("Begin") {
	case "body":
		Check(http.NewResponseController(w).Flush())
	case "upgrade":
		conn, _, err := http.NewResponseController(w).Hijack()
		Check(err)
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test\r\n\r\n")
		out = conn
	}
	m.arrived <- true
	<-m.finish
	fmt.Fprint(out, "slow")
}

// occupy starts a slowMember, with a GET and a POST that have no reply yet, and with two open streams.
func (s *site) occupy() (m httpMember, slow slowMember, get, post <-chan string, streams []io.ReadCloser) {
	slow = slowMember{make(chan bool, 8), make(chan bool)}
	m = s.serve("slow", slow)
	get, post = s.start(s.request("GET", "key", nil)), s.start(s.request("POST", "key", strings.NewReader("body")))
	for _, begin := range []string{"body", "upgrade"} {
		request := s.request("GET", "key", nil)
		request.Header.Set("Begin", begin)
		streams = append(streams, Must(s.transport.RoundTrip(request)).Body)
	}
	for range 4 {
		<-slow.arrived
	}
	return m, slow, get, post, streams
}

func (s *site) awaitNoWaiters() {
	Until(s.t, "no request waits for a failure", func() bool { return s.watch.CountWaiters() == 0 })
}

func TestRequestsEndWhenTheirMemberFails(t *testing.T) {
	s := newSite(t)
	slow, handler, get, post, streams := s.occupy()
	defer close(handler.finish)
	endless, _ := io.Pipe()
	upload := s.start(s.request("PUT", "key", endless))
	<-handler.arrived
	slow.DropAll()
	s.serve("a", echo("a"))
	s.Fail("slow")

	wantPrefix(t, <-get, "a")
	wantPrefix(t, <-post, `regfast: the member has failed: "slow" at `)
	wantPrefix(t, <-upload, regfast.ErrMemberFailed.Error())
	for _, stream := range streams {
		wantError(t, errOf(io.ReadAll(stream)), regfast.ErrMemberFailed)
	}
	wantError(t, errOf(streams[1].(io.Writer).Write([]byte("more"))), regfast.ErrMemberFailed)
	s.awaitNoWaiters()
}

func TestRequestsAtARunningMemberFinish(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*site, httpMember){
		"it drains and leaves": func(s *site, m httpMember) {
			s.serve("a", echo("a"))
			Check(m.SetWeight(s.ctx, 0))
			s.await("slow", func(m *regfast.Member) bool { return m.State == "draining" })
			Check(m.Registration.Close())
			s.await("slow", func(m *regfast.Member) bool { return m.State == "left" })
		},
		"it is unhealthy": func(s *site, m httpMember) {
			s.serve("a", echo("a"))
			m.SetHealth(io.EOF)
			s.await("slow", func(m *regfast.Member) bool { return !m.InRing })
		},
		"it is replaced": func(s *site, _ httpMember) { s.serve("slow", echo("successor")) },
		"the registry fails": func(s *site, _ httpMember) {
			s.Signal(0, syscall.SIGKILL)
			Until(s.t, "the watch has no registry", func() bool { return s.watch.Err() != nil })
			s.Launch(0) // it has forgotten the member
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			slow, handler, get, post, streams := s.occupy()
			change(s, slow)
			time.Sleep(300 * time.Millisecond) // gives a wrong cancellation its chance
			close(handler.finish)
			wantPrefix(t, <-get, "slow")
			wantPrefix(t, <-post, "slow")
			for _, stream := range streams {
				wantPrefix(t, string(Must(io.ReadAll(stream))), "slow")
				stream.Close()
			}
			s.awaitNoWaiters()
		})
	}
}

func TestARequestReachesAtMostTwoMembersThatFail(t *testing.T) {
	s := newSite(t)
	arrived := make(chan string, 3)
	for _, id := range []string{"a", "b", "c"} {
		s.serve(id, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			arrived <- id
			<-r.Context().Done()
		}))
	}
	result := s.start(s.request("GET", "key", nil))
	s.Fail(<-arrived)
	s.Fail(<-arrived)
	wantPrefix(t, <-result, regfast.ErrMemberFailed.Error())
}

func TestSilentHTTP2ConnectionIsReplaced(t *testing.T) {
	s := newSite(t)
	listener := Listen(t, NewIP()+":0")
	server := &httptest.Server{Listener: listener, EnableHTTP2: true, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto) })}}
	server.StartTLS()
	defer server.Close()
	defer server.CloseClientConnections()
	join(s.ctx, s.Client(), regfast.Service{Group: "web", ID: "a", Addr: listener.Addr().String()})
	AwaitRing(t, s.watch, "a")

	base := s.transport.DefaultBase()
	base.TLSClientConfig.InsecureSkipVerify = true
	base.HTTP2.SendPingTimeout /= 30
	base.HTTP2.PingTimeout /= 30
	request := s.request("GET", "key", nil)
	request.URL.Scheme = "https"
	for range 2 {
		Until(t, "a request succeeds", func() bool { return s.fetch(request) == "HTTP/2.0" })
		listener.DropAccepted()
	}
}
