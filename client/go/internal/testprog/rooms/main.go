// SPDX-License-Identifier: MIT

// Rooms is the member that tests/system/sharding/maps.py describes.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"regfast"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func setting(name string) int { return must(strconv.Atoi(os.Getenv(name))) }

func encode(value string) ([]byte, error) { return []byte(value), nil }

func decode(encoded []byte) (string, error) {
	if string(encoded) == "new" && os.Getenv("OLD_FORMAT") != "" {
		return "", errors.New("the value has an unknown format")
	}
	return string(encoded), nil
}

func due(value string) time.Time {
	millis, hasTimer := strings.CutPrefix(value, "due ")
	if !hasTimer {
		return time.Time{}
	}
	return time.UnixMilli(must(strconv.ParseInt(millis, 10, 64)))
}

var connections = make(chan struct{}, 10)

func onDue(key, _ string) (string, error) {
	fmt.Println("fired", key, time.Now().UnixMilli())
	if os.Getenv("TIMER_MILLIS") != "" {
		connections <- struct{}{}
		time.Sleep(time.Duration(setting("TIMER_MILLIS")) * time.Millisecond)
		<-connections
	}
	return "fired", nil
}

type server struct {
	rooms  *regfast.Map[string]
	member *regfast.Registration
}

func keyOf(r *http.Request) string {
	if r.URL.Path == "/" || r.URL.Path == "/ready" {
		return ""
	}
	return r.URL.Path[1:]
}

func (s server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.handle(w, r); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func (s server) handle(w io.Writer, r *http.Request) error {
	ctx := r.Context()
	body := string(must(io.ReadAll(r.Body)))
	switch {
	case r.URL.Path == "/ready":
		return s.member.Ready()
	case r.URL.Path == "/" && r.Method == http.MethodPut:
		return s.putAll(ctx, body)
	case r.URL.Path == "/":
		for key := range s.rooms.Keys() {
			fmt.Fprintln(w, key)
		}
		return nil
	case r.Method == http.MethodPut:
		return s.put(ctx, keyOf(r), body)
	case r.Method == http.MethodPost:
		_, err := s.rooms.Update(ctx, keyOf(r), func(old string, _ bool) (string, error) { return old + body, nil })
		return err
	case r.Method == http.MethodDelete:
		_, err := s.rooms.Update(ctx, keyOf(r), func(string, bool) (string, error) { return "", regfast.DeleteKey })
		return err
	}
	value, _, err := s.rooms.Get(ctx, keyOf(r))
	if err == nil {
		fmt.Fprint(w, value)
	}
	return err
}

func (s server) put(ctx context.Context, key, value string) error {
	_, err := s.rooms.Update(ctx, key, func(string, bool) (string, error) { return value, nil })
	return err
}

func (s server) putAll(ctx context.Context, lines string) error {
	for line := range strings.SplitSeq(lines, "\n") {
		key, value, _ := strings.Cut(line, " ")
		if err := s.put(ctx, key, value); err != nil && !errors.Is(err, regfast.ErrMisdirected) {
			return err
		}
	}
	return nil
}

func printRemaining(rooms *regfast.Map[string]) {
	for entry, err := range rooms.Remaining() {
		must(0, err)
		mark := "certain"
		if entry.InDoubt {
			mark = "doubtful"
		}
		fmt.Println("remaining", entry.Key, mark, entry.Value)
	}
}

func main() {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	listener := must(net.Listen("tcp", os.Args[2]))
	rooms := regfast.NewMap(encode, decode)
	rooms.Due = due
	rooms.OnDue = onDue
	client := must(regfast.NewClient(os.Args[3], nil))
	member := must(client.Register(regfast.Service{
		Group:           "counters",
		ID:              os.Args[1],
		Addr:            os.Args[2],
		TTL:             time.Duration(setting("TTL_SECONDS")) * time.Second,
		HandoverTimeout: time.Duration(setting("TIMEOUT_SECONDS")) * time.Second,
		DrainDelay:      100 * time.Millisecond,
		Exclusive:       &regfast.Exclusive{Map: rooms, Secret: os.Getenv("HANDOVER_SECRET")},
	}))
	handler := regfast.Middleware(member, keyOf, server{rooms, member})
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/.regfast/handover" {
			fmt.Println("message")
		}
		handler.ServeHTTP(w, r)
	}))
	for i := range setting("TASKS") {
		key := fmt.Sprint("key-", i)
		go member.Run(context.Background(), key, func(ctx context.Context) {
			fmt.Println("task", key)
			<-ctx.Done()
		})
	}
	<-stopping.Done()
	err := member.Shutdown(context.Background())
	printRemaining(rooms)
	must(0, err)
}
