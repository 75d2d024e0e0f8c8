// SPDX-License-Identifier: MIT

// A sharded HTTP worker: a request for /KEY, at any worker, is counted in the memory of the key's owner. The
// counts move with their keys. The function serve joins the group. All workers need the same HANDOVER_SECRET.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"regfast"
)

const maxKeys = 100_000

var (
	validPath = regexp.MustCompile(`^/[\w.-]{1,48}$`)
	errFull   = errors.New("this worker has too many keys")
)

type counts struct {
	id    string
	byKey *regfast.Map[int]
}

func encode(count int) ([]byte, error)  { return []byte(strconv.Itoa(count)), nil }
func decode(digits []byte) (int, error) { return strconv.Atoi(string(digits)) }

func newCounts(id string) *counts { return &counts{id: id, byKey: regfast.NewMap(encode, decode)} }

func keyOf(r *http.Request) string { return r.URL.Path[1:] }

func (c *counts) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	count, err := c.byKey.Update(r.Context(), keyOf(r), func(count int, exists bool) (int, error) {
		if !exists && c.byKey.Len() >= maxKeys {
			return 0, errFull
		}
		return count + 1, nil // your own work goes here
	})
	switch {
	case errors.Is(err, errFull):
		http.Error(out, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(out, err.Error(), http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(out, c.id, count)
	}
}

// route sends a visitor's request to the owner of its key. Forwarded requests and transfers are served here.
// So is a request that names a member, because the middleware must refuse it if it is meant for another group.
func route(here http.Handler, toOwner http.RoundTripper, ready func() error) http.HandlerFunc {
	forward := &httputil.ReverseProxy{Transport: toOwner, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", "workers"
		r.Out.Header.Set("Worker-Hop", "1")
	}, ModifyResponse: func(r *http.Response) error {
		if r.StatusCode == http.StatusMisdirectedRequest { // the repetitions were refused too
			r.StatusCode, r.Header = http.StatusServiceUnavailable, http.Header{"Retry-After": {"1"}}
		}
		return nil
	}}
	return func(out http.ResponseWriter, r *http.Request) {
		switch isValid := validPath.MatchString(r.URL.Path); {
		case r.URL.Path == "/ready" && ready() != nil:
			http.Error(out, "this worker does not have its keys; see its log", http.StatusServiceUnavailable)
		case r.URL.Path == "/ready": // the probe of kubernetes.yaml passes
		case isValid && r.Header.Get("Worker-Hop") == "" && r.Header.Get(regfast.MemberHeader) == "":
			body, err := io.ReadAll(http.MaxBytesReader(out, r.Body, 1<<20)) // kept to repeat a refused request
			if err != nil {
				http.Error(out, "expected a complete body of at most 1 MiB", http.StatusBadRequest)
				return
			}
			r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
			r.Body, _ = r.GetBody()
			forward.ServeHTTP(out, r)
		case isValid || r.Method == http.MethodPost && r.URL.Path == "/.regfast/handover":
			here.ServeHTTP(out, r)
		default:
			http.Error(out, "expected /KEY, with 1 to 48 letters, digits or _.-", http.StatusNotFound)
		}
	}
}

func serve(stopping context.Context, c *counts, listener net.Listener, registries string) error {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	member, err := client.Register(regfast.Service{
		Group: "workers", ID: c.id, Addr: listener.Addr().String(), TTL: 10 * time.Second,
		Exclusive: &regfast.Exclusive{Map: c.byKey, Secret: os.Getenv("HANDOVER_SECRET")},
	})
	if err != nil {
		return err
	}
	watch, err := client.Watch("workers")
	if err != nil {
		return err
	}
	server := http.Server{Handler: route(regfast.Middleware(member, keyOf, c), &regfast.Transport{Watch: watch, Key: keyOf}, member.Ready)}
	go server.Serve(listener)
	<-stopping.Done()
	return errors.Join(member.Shutdown(context.Background()), server.Shutdown(context.Background()))
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: worker ID HOST:PORT REGISTRY:9800[,REGISTRY:9800...]")
	}
	stopping, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	listener, err := net.Listen("tcp", os.Args[2])
	if err == nil {
		err = serve(stopping, newCounts(os.Args[1]), listener, os.Args[3])
	}
	if err != nil {
		log.Fatal(err)
	}
}
