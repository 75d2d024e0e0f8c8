// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
	"regfast/regfastgrpc"
)

const ballastEntrySize = 4000

type entry struct {
	key   string
	value []byte
}

type store struct {
	id      string
	mu      sync.Mutex
	entries map[string][]byte
}

func (s *store) add(key string) string {
	// The delay makes it likely that a key begins to move during a request.
	time.Sleep(time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	count, _ := strconv.Atoi(string(s.entries[key]))
	s.entries[key] = []byte(strconv.Itoa(count + 1))
	return fmt.Sprintln(s.id, count+1)
}

func (s *store) pack(keys regfast.Keys, add func(string, []byte) error) error {
	var packed []entry
	s.mu.Lock()
	for key, value := range s.entries {
		if keys.Includes(key) {
			packed = append(packed, entry{key, value})
		}
	}
	s.mu.Unlock()
	fmt.Println("pack", now(), len(packed))
	delay := duration("PACK_DELAY", 0)
	for _, e := range packed {
		time.Sleep(delay)
		if err := add(e.key, e.value); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) install(key string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[key] != nil {
		panic("the old entry of " + key + " has not been dropped")
	}
	s.entries[key] = value
	return nil
}

func (s *store) drop(keys regfast.Keys) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.entries {
		if keys.Includes(key) {
			delete(s.entries, key)
		}
	}
}

func (s *store) reset(keys regfast.Keys, reason string) {
	var named []string
	for i := range keyCount {
		if keys.Includes(keyOf(i)) {
			named = append(named, keyOf(i))
		}
	}
	fmt.Println("reset", now(), reason, strings.Join(named, " "))
	if size, _ := strconv.Atoi(os.Getenv("BALLAST")); reason == "new_group" {
		for i := range size / ballastEntrySize {
			check(s.install(fmt.Sprint("ballast-", i), make([]byte, ballastEntrySize)))
		}
	}
}

func (s *store) serveGRPC(member *regfast.Registration, listener net.Listener) (stop func()) {
	intercept := regfastgrpc.UnaryServerInterceptor(member, func(_ context.Context, request any) (string, bool) {
		return request.(*wrapperspb.StringValue).Value, true
	})
	handler := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var key wrapperspb.StringValue
		if err := decode(&key); err != nil {
			return nil, err
		}
		return intercept(ctx, &key, nil, func(context.Context, any) (any, error) { return wrapperspb.String(s.add(key.Value)), nil })
	}
	server := grpc.NewServer(grpc.Creds(grpcCredentials()))
	methods := []grpc.MethodDesc{{MethodName: "Add", Handler: handler}}
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "Counters", HandlerType: new(any), Methods: methods}, s)
	regfastgrpc.RegisterHandover(server, member)
	go server.Serve(listener)
	return server.GracefulStop
}

func withReadiness(member *regfast.Registration, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != "/ready" {
			next.ServeHTTP(w, r)
		} else if err := member.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}

func (s *store) serveHTTP(member *regfast.Registration, listener net.Listener) (stop func()) {
	keyOf := func(r *http.Request) string { return r.URL.Path[1:] }
	server := http.Server{Handler: faultyMiddleware(member, keyOf, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, s.add(keyOf(r)))
	}))}
	server.Handler = withReadiness(member, server.Handler)
	if config := tlsConfig(); config != nil {
		listener = tls.NewListener(listener, config)
	}
	go server.Serve(listener)
	return func() { check(server.Shutdown(context.Background())) }
}

func serve(stopping context.Context, client *regfast.Client, id, addr string) {
	s := &store{id: id, entries: map[string][]byte{}}
	options := &regfast.Exclusive{Pack: s.pack, Install: s.install, Drop: s.drop, Reset: s.reset, Conflict: s.reset,
		Secret: os.Getenv("HANDOVER_SECRET"), SecondSecret: os.Getenv("SECOND_SECRET")}
	start := s.serveHTTP
	if isSet("GRPC") {
		start = s.serveGRPC
		options.Send = regfastgrpc.Sender(grpc.WithTransportCredentials(grpcCredentials()))
	} else {
		options.TLS = tlsConfig()
	}
	addFaults(options)
	if isSet("NOT_EXCLUSIVE") {
		options = nil
	}
	listener := must(net.Listen("tcp", addr))
	member := must(client.Register(regfast.Service{Group: group, ID: id, Addr: addr, Exclusive: options,
		TTL: duration("TTL", 0), HandoverTimeout: duration("LIMIT", 0), DrainDelay: duration("DRAIN_DELAY", 0)}))
	stop := start(member, listener)
	<-stopping.Done()
	err := member.Shutdown(context.Background())
	stop()
	fmt.Printf("stats %+v\n", member.HandoverStats())
	check(err)
}
