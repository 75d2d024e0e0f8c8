// SPDX-License-Identifier: MIT

// Runs servers, or a channel to the group "web", for tests/system/library/test_go.py. Its argument is the
// registries. It answers each line of its input with one line:
//
//	serve HOST   starts a server, and prints its address
//	call KEY     makes one attempt of at most a second, and prints the address that has answered, or the error
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"regfast"
	"regfast/regfastgrpc"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func serve(host string) string {
	listener := must(net.Listen("tcp", host+":0"))
	server := grpc.NewServer()
	pb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	return listener.Addr().String()
}

func call(conn *grpc.ClientConn, key string) string {
	var p peer.Peer
	ctx, cancel := context.WithTimeout(regfast.WithKey(context.Background(), key), time.Second)
	defer cancel()
	if _, err := pb.NewHealthClient(conn).Check(ctx, nil, grpc.Peer(&p)); err != nil {
		return err.Error()
	}
	return p.Addr.String()
}

func main() {
	client := must(regfast.NewClient(os.Args[1], nil))
	defer client.Close()
	conn := must(grpc.NewClient("regfast:///web", regfastgrpc.WithResolver(client),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry()))
	defer conn.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch command, argument, _ := strings.Cut(lines.Text(), " "); command {
		case "serve":
			fmt.Println(serve(argument))
		case "call":
			fmt.Println(call(conn, argument))
		default:
			log.Fatal("unknown command: ", command)
		}
	}
}
