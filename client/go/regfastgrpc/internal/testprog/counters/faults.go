// SPDX-License-Identifier: MIT

package main

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"regfast"
)

// addFaults wraps the application's functions with the faults that the environment asks for.
func addFaults(options *regfast.Exclusive) {
	pack := options.Pack
	install := options.Install
	reset := options.Reset
	format := os.Getenv("FORMAT")
	oversizedKey := os.Getenv("OVERSIZED_KEY")
	crash := os.Getenv("INSTALL_CRASH")
	options.Pack = func(keys regfast.Keys, add func(string, []byte) error) error {
		time.Sleep(duration("PACK_TIME", 0))
		return pack(keys, func(key string, value []byte) error {
			if oversizedKey != "" && key == oversizedKey {
				return keys.LeaveOut(key, regfast.ErrValueTooLarge)
			}
			if format != "" {
				value = append([]byte(format), value...)
			}
			return add(key, value)
		})
	}
	options.Install = func(key string, value []byte) error {
		switch crash {
		case "exit":
			os.Exit(3)
		case "panic":
			panic("the test asks for a panic")
		}
		value, hasFormat := bytes.CutPrefix(value, []byte(format))
		if !hasFormat {
			return errors.New("the value has another format")
		}
		return install(key, value)
	}
	options.Reset = func(keys regfast.Keys, reason string) {
		reset(keys, reason)
		if reason != "new_group" {
			time.Sleep(duration("RESET_TIME", 0))
			return
		}
		for i := range number("EXTRA_COUNTERS", 0) {
			check(install(fmt.Sprintf("%060d", i), []byte("1")))
		}
	}
}

// faultyMiddleware is regfast.Middleware with the faults that the environment or a request's query asks for.
func faultyMiddleware(member *regfast.Registration, keyOf func(*http.Request) string, next http.Handler) http.Handler {
	var accept []regfast.Accept
	if isSet("ACCEPT") {
		names := map[string]regfast.Accept{"ZONE": regfast.AcceptZone, "SPREAD": regfast.AcceptSpread}
		accept = append(accept, names[os.Getenv("ACCEPT")])
	}
	guarded := regfast.Middleware(member, keyOf, slowRequests(member, keyOf, next), accept...)
	if !isSet("NO_ENDPOINT") {
		return guarded
	}
	routes := http.NewServeMux()
	routes.Handle("/", guarded)
	routes.Handle("/.regfast/handover", http.NotFoundHandler())
	return routes
}

// slowRequests answers /KEY?sleep=DURATION&then=OTHER, which changes no count and cannot be canceled. After the sleep it
// makes a request for the other key, if there is one. It prints "began KEY", and "called OTHER STATUS".
func slowRequests(member *regfast.Registration, keyOf func(*http.Request) string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if !query.Has("sleep") {
			next.ServeHTTP(w, r)
			return
		}
		fmt.Println("began", keyOf(r))
		time.Sleep(must(time.ParseDuration(query.Get("sleep"))))
		if other := query.Get("then"); other != "" {
			client := http.Client{Transport: &regfast.Transport{Watch: must(member.Watch()), Key: keyOf}}
			response := must(client.Get("http://" + group + "/" + other + "?sleep=0s"))
			response.Body.Close()
			fmt.Println("called", other, response.StatusCode)
		}
	})
}
