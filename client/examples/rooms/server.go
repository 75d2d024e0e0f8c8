// SPDX-License-Identifier: MIT

// This server counts the visits to each room in memory, and answers POST /ROOM with "HOST COUNT". It uses no
// regfast library. Its sidecar moves the counts through four hooks; see docs/reference/regfast-proxy.md.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
)

var (
	mutex  sync.Mutex
	visits = map[string]int{}
)

func visit(w http.ResponseWriter, r *http.Request) {
	room := r.PathValue("room")
	visits[room]++
	fmt.Fprintln(w, os.Getenv("HOSTNAME"), visits[room])
}

func listKeys(w http.ResponseWriter, _ *http.Request) {
	// A nil slice would be encoded as null, and the sidecar requires an array.
	rooms := slices.AppendSeq([]string{}, maps.Keys(visits))
	json.NewEncoder(w).Encode(rooms)
}

func getState(w http.ResponseWriter, r *http.Request) {
	count, exists := visits[r.URL.Query().Get("key")]
	if !exists {
		http.NotFound(w, r)
		return
	}
	json.NewEncoder(w).Encode(count)
}

func putState(w http.ResponseWriter, r *http.Request) {
	var count int
	if err := json.NewDecoder(r.Body).Decode(&count); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	visits[r.URL.Query().Get("key")] = count
	w.WriteHeader(http.StatusNoContent)
}

func deleteState(w http.ResponseWriter, r *http.Request) {
	delete(visits, r.URL.Query().Get("key"))
	w.WriteHeader(http.StatusNoContent)
}

func locked(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		mutex.Lock()
		defer mutex.Unlock()
		handler(w, r)
	}
}

func main() {
	http.HandleFunc("POST /{room}", locked(visit))
	http.HandleFunc("GET /.regfast/keys", locked(listKeys))
	http.HandleFunc("GET /.regfast/state", locked(getState))
	http.HandleFunc("PUT /.regfast/state", locked(putState))
	http.HandleFunc("DELETE /.regfast/state", locked(deleteState))
	http.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})

	// The sidecar sends SIGTERM after the handover, and then exits with this server's status.
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	// The hooks have no authentication, so only the sidecar may reach this port.
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:8101", nil)) }()
	<-stop
}
