// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"

	"regfast"
	. "regfast/internal/registrytest"
)

// A site has the HTTP members of "web", and a client for them.
type site struct {
	*Cluster
	t         *testing.T
	ctx       context.Context
	watch     *regfast.Watch
	transport *regfast.Transport
}

func newSite(t *testing.T) *site {
	s := &site{t: t, ctx: begin(t), Cluster: Start(t, 1)}
	s.Options.StaleAfter = Timeout
	s.watch = Must(s.Client().Watch("web"))
	s.transport = &regfast.Transport{Watch: s.watch, Key: keyOf}
	t.Cleanup(func() { s.transport.CloseIdleConnections() })
	return s
}

func keyOf(r *http.Request) string { return r.Header.Get("Key") }

type httpMember struct {
	*regfast.Registration
	*Listener
	server *http.Server
}

// echo replies with an id and the request's body.
func echo(id string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, id, string(body))
	}
}

// serve starts a member with the middleware, and waits until the client has it in the ring.
func (s *site) serve(id string, handler http.Handler, accept ...regfast.Accept) httpMember {
	return s.serveAs(regfast.Service{ID: id}, handler, accept...)
}

func (s *site) serveAs(service regfast.Service, handler http.Handler, accept ...regfast.Accept) httpMember {
	m := httpMember{Listener: Listen(s.t, NewIP()+":0")}
	service.Group, service.Addr = "web", m.Listener.Addr().String()
	m.Registration = join(s.ctx, s.Client(), service)
	m.server = &http.Server{Handler: regfast.Middleware(m.Registration, keyOf, handler, accept...)}
	go m.server.Serve(m.Listener)
	s.t.Cleanup(func() { m.server.Close() })
	s.await(service.ID, func(listed *regfast.Member) bool { return listed.InRing && listed.Addr == service.Addr })
	return m
}

func (s *site) await(id string, isDone func(*regfast.Member) bool) {
	Until(s.t, "the client sees the change of "+id, func() bool {
		snapshot := s.watch.Snapshot()
		return snapshot != nil && snapshot.Member(id) != nil && isDone(snapshot.Member(id))
	})
}

func (s *site) request(method, key string, body io.Reader) *http.Request {
	request := Must(http.NewRequestWithContext(s.ctx, method, "http://web/", body))
	request.Header.Set("Key", key)
	return request
}

// fetch returns the body of a successful reply, or else the status or the error.
func (s *site) fetch(request *http.Request) string {
	response, err := s.transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Sprint(response.StatusCode, " ", err)
	}
	return string(body)
}

// start returns once the request has chosen a member. The channel gets the result of fetch.
func (s *site) start(request *http.Request) <-chan string {
	result, chosen := make(chan string, 1), make(chan bool)
	notify := sync.OnceFunc(func() { close(chosen) })
	trace := &httptrace.ClientTrace{GetConn: func(string) { notify() }}
	go func() {
		result <- s.fetch(request.WithContext(httptrace.WithClientTrace(request.Context(), trace)))
		notify()
	}()
	<-chosen
	return result
}

// streamed returns a body for which a request has no GetBody, and which cannot be read after Close.
func streamed(text string) io.Reader {
	reader, writer := io.Pipe()
	go func() {
		io.WriteString(writer, text)
		writer.Close()
	}()
	return reader
}

func wantPrefix(t *testing.T, got, want string) {
	t.Helper()
	if !strings.HasPrefix(got, want) {
		t.Errorf("got %.200q, want %.200q", got, want)
	}
}
