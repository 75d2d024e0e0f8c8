// SPDX-License-Identifier: MIT
// A sharded HTTP worker: a request for /KEY, at any worker, is counted in the memory of the key's owner.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"regexp"
	"sync"
	"syscall"
	"time"
)

type member struct{ ID, Addr string }

var (
	self       member
	validPath  = regexp.MustCompile(`^/[\w.-]{1,48}$`)
	client     = http.Client{Timeout: 2 * time.Second}
	lock       sync.Mutex     // guards the rest; held during a match, so that no change overtakes it
	counts     map[string]int // of up to 1024 keys, the limit of a batch; this worker owns them all
	registry   string         // the one that is being watched
	validUntil time.Time      // then the worker stops, which is before its lease can expire
)

// call returns the ETag. It fails unless a current registry answers with 200.
func call(method, target string, body []byte, result any) (string, error) {
	request, err := http.NewRequest(method, target, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if stale := response.Header.Get("regfast-stale"); response.StatusCode != 200 || stale != "" {
		return "", fmt.Errorf("%s %s: %s, regfast-stale %q", method, target, response.Status, stale)
	}
	return response.Header.Get("ETag"), json.NewDecoder(response.Body).Decode(result)
}

// match finds the owners of the keys in one request, and drops the keys that belong to others.
func match(at string, keys ...string) ([]member, error) {
	var reply struct{ Owners []member }
	body, _ := json.Marshal(map[string]any{"keys": keys})
	_, err := call("POST", at+"/v1/match/workers", body, &reply)
	for i, owner := range reply.Owners {
		if owner != self {
			delete(counts, keys[i])
		}
	}
	return reply.Owners, err
}

func watch(registries []string) {
	for at, since := 0, ""; ; {
		sent := time.Now()
		etag, err := call("GET", registries[at]+"/v1/groups/workers?wait=1s&since="+url.QueryEscape(since), nil, new(any))
		lock.Lock()
		if time.Now().After(validUntil) {
			counts = map[string]int{} // any key may have been away
		}
		if err == nil && etag != since && len(counts) > 0 {
			var keys []string
			for key := range counts {
				keys = append(keys, key)
			}
			_, err = match(registries[at], keys...)
		}
		if err == nil {
			registry, since, validUntil = registries[at], etag, sent.Add(6*time.Second)
		}
		lock.Unlock()
		if err != nil {
			log.Print(err)
			at = (at + 1) % len(registries)
			time.Sleep(500 * time.Millisecond)
		}
	}
}

// count returns the key's owner, and the new count if that is this worker.
func count(key string) (member, int, error) {
	lock.Lock()
	defer lock.Unlock()
	if time.Now().After(validUntil) {
		return member{}, 0, fmt.Errorf("no current registry is reachable")
	} else if counts[key] == 0 {
		if owners, err := match(registry, key); err != nil {
			return member{}, 0, err
		} else if owners[0] != self {
			return owners[0], 0, nil
		}
		for other := range counts {
			if len(counts) >= 1024 {
				delete(counts, other)
			}
		}
	}
	counts[key]++ // your own work goes here
	return self, counts[key], nil
}

func serve(w http.ResponseWriter, r *http.Request) {
	if !validPath.MatchString(r.URL.Path) {
		http.Error(w, "expected /KEY, with 1 to 48 letters, digits or _.-", 404)
	} else if owner, n, err := count(r.URL.Path[1:]); err != nil {
		http.Error(w, err.Error(), 503)
	} else if owner == self {
		fmt.Fprintln(w, self.ID, n)
	} else if r.Header.Get("Worker-Hop") != "" { // two workers that disagree would forward forever
		http.Error(w, "the key is moving; retry", 503)
	} else {
		r.Header.Set("Worker-Hop", self.ID)
		http.TimeoutHandler(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: owner.Addr}), client.Timeout, "").ServeHTTP(w, r)
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: worker ID HOST:PORT http://REGISTRY:9800...")
	}
	self = member{os.Args[1], os.Args[2]}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go watch(os.Args[3:])
	go func() { log.Fatal(http.ListenAndServe(self.Addr, http.HandlerFunc(serve))) }()
	lease, _ := json.Marshal(map[string]any{"addr": self.Addr, "ttl": 10, "instance": time.Now().UnixMilli()})
	for method := "PUT"; method == "PUT"; time.Sleep(2 * time.Second) { // it still forwards after the DELETE
		if len(signals) > 0 {
			method = "DELETE"
		}
		for _, at := range os.Args[3:] {
			if _, err := call(method, at+"/v1/groups/workers/members/"+url.PathEscape(self.ID), lease, new(any)); err == nil {
				break
			} else {
				log.Print(err)
			}
		}
	}
}
