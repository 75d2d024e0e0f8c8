// SPDX-License-Identifier: MIT

// The members and the client of tests/system/library/test_go_http.py.
//
//	fleet REGISTRIES serve ID HOST:PORT
//	fleet REGISTRIES send
//
// The client sends requests until SIGTERM. It prints a line for each:
//
//	METHOD START END RESULT
//
// Times are Unix seconds. RESULT is the member's id, or starts with "error".
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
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

func keyOf(r *http.Request) string { return r.URL.Path }

func now() string { return fmt.Sprintf("%.4f", float64(time.Now().UnixMicro())/1e6) }

func serve(stopping context.Context, client *regfast.Client, id, addr string) {
	listener := must(net.Listen("tcp", addr))
	member := must(client.Register(regfast.Service{Group: "web", ID: id, Addr: addr, TTL: 6 * time.Second}))
	server := http.Server{Handler: regfast.Middleware(member, keyOf, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(5 * time.Millisecond) // so that there are always requests in progress
		fmt.Fprint(w, id)
	}))}
	go server.Serve(listener)
	<-stopping.Done()
	must(0, member.Shutdown(context.Background()))
	must(0, server.Shutdown(context.Background()))
}

func fetch(web *http.Client, method string) string {
	url := fmt.Sprint("http://web/", rand.N(10_000))
	response, err := web.Do(must(http.NewRequest(method, url, strings.NewReader("body"))))
	if err != nil {
		return fmt.Sprint("error: ", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Sprint("error: ", response.Status, " ", err)
	}
	return string(body)
}

func send(stopping context.Context, client *regfast.Client) {
	watch := must(client.Watch("web"))
	web := &http.Client{Transport: &regfast.Transport{Watch: watch, Key: keyOf}}
	var senders sync.WaitGroup
	for i := range 32 {
		method := []string{"GET", "POST"}[i%2]
		senders.Go(func() {
			for ; stopping.Err() == nil; time.Sleep(10 * time.Millisecond) {
				start := now()
				result := fetch(web, method)
				fmt.Println(method, start, now(), result)
			}
		})
	}
	senders.Wait()
}

func main() {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client := must(regfast.NewClient(os.Args[1], nil))
	defer client.Close()
	if os.Args[2] == "serve" {
		serve(stopping, client, os.Args[3], os.Args[4])
	} else {
		send(stopping, client)
	}
}
