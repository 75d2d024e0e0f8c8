// SPDX-License-Identifier: MIT
//
// register URL TARGET [ID ADDR METADATA]...: registers endpoints with etcd's naming package, as a gRPC
// service does, under one lease that it keeps alive. Then it prints all endpoints of TARGET, as that
// package reads them, and revokes the lease at the end of its input.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"

	etcd "go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/naming/endpoints"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, target := context.Background(), os.Args[2]
	client := must(etcd.NewFromURL(os.Args[1]))
	manager := must(endpoints.NewManager(client, target))
	lease := must(client.Grant(ctx, 10)).ID
	must(client.KeepAlive(ctx, lease))
	for rest := os.Args[3:]; len(rest) > 0; rest = rest[3:] {
		endpoint := endpoints.Endpoint{Addr: rest[1]}
		must(0, json.Unmarshal([]byte(rest[2]), &endpoint.Metadata))
		must(0, manager.AddEndpoint(ctx, target+"/"+rest[0], endpoint, etcd.WithLease(lease)))
	}
	must(0, json.NewEncoder(os.Stdout).Encode(must(manager.List(ctx))))
	must(io.ReadAll(os.Stdin))
	must(client.Revoke(ctx, lease))
}
