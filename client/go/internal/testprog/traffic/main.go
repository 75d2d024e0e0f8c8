// SPDX-License-Identifier: MIT

// The HTTP members and clients of bench/measurements/measure_load.py.
//
// With -serve it is a member of "web". Otherwise it sends a request for each key on standard input, and
// prints the key with the member that has served it, or with "refused".
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"regfast"
)

var (
	registries = flag.String("registries", "", "HOST:PORT of a registry")
	id         = flag.String("serve", "", "the id of this member")
	capacity   = flag.Float64("capacity", 1e9, "requests per second that the member serves")
	delay      = flag.Duration("delay", 0, "how long it takes for each")
	host       = flag.String("host", "web", "HOST:PORT of a proxy, instead of routing with the library")
	spread     = flag.Bool("spread", false, "whether the library spreads")
	warm       = flag.Int("warm", 0, "the number of keys at the start that are only looked up")
	rate       = flag.Float64("rate", 1e9, "the client's mean requests per second, as a Poisson process")
)

const inFlight = 64

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func serve(client *regfast.Client) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	must(client.Register(regfast.Service{Group: "web", ID: *id, Addr: listener.Addr().String(), TTL: time.Minute}))
	var mu sync.Mutex
	tokens, filled := 0.0, time.Now() // a bucket for half a second
	log.Fatal(http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reply := "refused"
		mu.Lock()
		tokens, filled = min(tokens+time.Since(filled).Seconds()**capacity, *capacity/2), time.Now()
		if tokens >= 1 {
			tokens, reply = tokens-1, *id
		}
		mu.Unlock()
		time.Sleep(*delay)
		fmt.Fprint(w, reply)
	})))
}

func send(watch *regfast.Watch, keys []string) {
	options := regfast.MatchOptions{Spread: *spread}
	ctx := regfast.WithMatchOptions(context.Background(), options)
	for _, key := range keys[:*warm] {
		must(watch.MatchWith(ctx, key, options))
	}
	http.DefaultTransport.(*http.Transport).MaxIdleConnsPerHost = inFlight
	web := http.Client{Transport: &regfast.Transport{Watch: watch}}
	queue, due := make(chan string), time.Now()
	var senders sync.WaitGroup
	for range inFlight {
		senders.Go(func() {
			for key := range queue {
				response := must(web.Do(must(http.NewRequestWithContext(regfast.WithKey(ctx, key), "GET", "http://"+*host+"/?key="+key, nil))))
				fmt.Println(key, string(must(io.ReadAll(response.Body))))
				response.Body.Close()
			}
		})
	}
	for _, key := range keys[*warm:] {
		due = due.Add(time.Duration(rand.ExpFloat64() / *rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		queue <- key
	}
	close(queue)
	senders.Wait()
}

func main() {
	flag.Parse()
	client := must(regfast.NewClient(*registries, nil))
	if *id != "" {
		serve(client)
	}
	send(must(client.Watch("web")), strings.Fields(string(must(io.ReadAll(os.Stdin)))))
}
