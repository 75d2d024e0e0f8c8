// SPDX-License-Identifier: MIT

// Counter is a sharded gRPC service that counts the calls for each key, and keeps its counts through
// planned restarts. This file has everything that concerns regfast.
//
//	counter REGISTRIES serve ID HOST:PORT
//	counter REGISTRIES add KEY
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
	"regfast/regfastgrpc"
)

// keyOf finds the key in a request. A transfer has none.
func keyOf(ctx context.Context, request any) (string, bool) {
	method, _ := grpc.Method(ctx)
	return request.(*wrapperspb.StringValue).Value, method == "/Counter/Add"
}

func serve(ctx context.Context, registries, id string, listener net.Listener) error {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	counts := newCounts(id)
	member, err := client.Register(regfast.Service{
		Group: "counter", ID: id, Addr: listener.Addr().String(),
		Handover: func(ctx context.Context, t *regfast.Transfer) error {
			return counts.sendTo(ctx, t.Addr, t.Includes)
		},
	})
	if err != nil {
		return err
	}
	counts.onReceived = member.HandoverReceived
	tracker, err := member.Track()
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(member, keyOf)))
	server.RegisterService(&counterService, counts)
	go server.Serve(listener)
	defer server.GracefulStop()
	for {
		moves, err := tracker.Next(ctx)
		if err != nil { // a signal has ended ctx
			return member.Shutdown(context.Background())
		}
		counts.drop(moves.IsLost)
	}
}

func add(ctx context.Context, registries, key string) (string, error) {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		return "", err
	}
	defer client.Close()
	conn, err := grpc.NewClient("regfast:///counter", regfastgrpc.WithResolver(client), plaintext)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return callAdd(regfast.WithKey(ctx, key), conn, key)
}

func run(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	switch {
	case len(args) == 3 && args[1] == "add":
		reply, err := add(ctx, args[0], args[2])
		if err == nil {
			fmt.Println(reply)
		}
		return err
	case len(args) == 4 && args[1] == "serve":
		listener, err := net.Listen("tcp", args[3])
		if err != nil {
			return err
		}
		return serve(ctx, args[0], args[2], listener)
	}
	return errors.New("usage: counter REGISTRIES serve ID HOST:PORT | counter REGISTRIES add KEY")
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}
