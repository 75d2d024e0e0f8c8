// SPDX-License-Identifier: MIT
//
// service FORMAT URL NAME ADDR: registers a service in etcd with the library of FORMAT, and
// deregisters it at the end of its input. It then waits to be killed.
package main

import (
	"context"
	"io"
	"log"
	"os"
	"time"

	"github.com/zeromicro/go-zero/core/discov"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Each function returns the function that deregisters.
var formats = map[string]func(url, name, addr string) func(){
	"grpc": func(url, name, addr string) func() {
		ctx, client := context.Background(), must(etcd.NewFromURL(url))
		manager := must(endpoints.NewManager(client, name))
		lease := must(client.Grant(ctx, 600)).ID
		metadata := map[string]any{"zone": "a", "regfast": map[string]int{"weight": 2000}}
		endpoint := endpoints.Endpoint{Addr: addr, Metadata: metadata}
		must(0, manager.AddEndpoint(ctx, name+"/web-1", endpoint, etcd.WithLease(lease)))
		return func() { must(0, manager.DeleteEndpoint(ctx, name+"/web-1")) }
	},
	"go-zero": func(url, name, addr string) func() {
		publisher := discov.NewPublisher([]string{url}, name, addr)
		must(0, publisher.KeepAlive())
		return publisher.Stop
	},
}

func main() {
	deregister := formats[os.Args[1]](os.Args[2], os.Args[3], os.Args[4])
	must(io.ReadAll(os.Stdin))
	deregister()
	time.Sleep(time.Hour) // go-zero deregisters in the background
}
