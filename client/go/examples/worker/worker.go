// SPDX-License-Identifier: MIT

// A sharded HTTP worker: a request for /KEY, at any worker, is counted in the memory of the key's owner.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"regexp"
	"sync"
	"syscall"
	"time"

	"regfast"
)

const maxKeys = 100_000

var validPath = regexp.MustCompile(`^/[\w.-]{1,48}$`)

type worker struct {
	member  *regfast.Registration
	tracker *regfast.Tracker
	mu      sync.Mutex
	counts  map[string]int
}

// count returns the key's owner, and the new count if that is this worker.
func (w *worker) count(ctx context.Context, key string) (regfast.Ownership, int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// While the registries are away, the last copy of the group decides, whatever owner.State is.
	owner, err := w.member.Ownership(ctx, key)
	// This follows the lookup, so a key that has been away never continues its old count.
	if moves, _ := w.tracker.Poll(); moves != nil {
		maps.DeleteFunc(w.counts, func(key string, _ int) bool { return moves.IsLost(key) })
	}
	if err != nil || !owner.Mine {
		return owner, 0, err
	}
	if w.counts[key] == 0 && len(w.counts) >= maxKeys {
		for other := range w.counts {
			delete(w.counts, other)
			break
		}
	}
	w.counts[key]++ // your own work goes here
	return owner, w.counts[key], nil
}

func (w *worker) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	if !validPath.MatchString(r.URL.Path) {
		http.Error(out, "expected /KEY, with 1 to 48 letters, digits or _.-", http.StatusNotFound)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	switch owner, n, err := w.count(ctx, r.URL.Path[1:]); {
	case err != nil:
		http.Error(out, err.Error(), http.StatusServiceUnavailable)
	case owner.Mine:
		fmt.Fprintln(out, owner.ID, n)
	case r.Header.Get("Worker-Hop") != "": // two workers that disagree would forward forever
		http.Error(out, "the key is moving; retry", http.StatusServiceUnavailable)
	default:
		r = r.Clone(ctx)
		r.Header.Set("Worker-Hop", w.member.Addr())
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: owner.Addr}).ServeHTTP(out, r)
	}
}

func run(id, addr, registries string) error {
	stopping, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	member, err := client.Register(regfast.Service{Group: "workers", ID: id, Addr: addr, TTL: 10 * time.Second})
	if err != nil {
		return err
	}
	tracker, err := member.Track()
	if err != nil {
		return err
	}
	server := http.Server{Handler: &worker{member: member, tracker: tracker, counts: map[string]int{}}}
	go server.Serve(listener)

	<-stopping.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(member.Shutdown(ctx), server.Shutdown(ctx)) // it forwards while it drains
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: worker ID HOST:PORT REGISTRY:9800[,REGISTRY:9800...]")
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}
