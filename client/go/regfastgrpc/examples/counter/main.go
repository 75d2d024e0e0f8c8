// SPDX-License-Identifier: MIT

// Counter is a sharded gRPC service that counts the calls for each key, and keeps its counts through
// planned restarts. This file joins the group, and routes the calls.
//
//	HANDOVER_SECRET=... counter REGISTRIES serve ID HOST:PORT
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

func keyOf(_ context.Context, request any) (string, bool) {
	return request.(*wrapperspb.StringValue).Value, true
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
		Exclusive: &regfast.Exclusive{
			Map: counts.byKey, Secret: os.Getenv("HANDOVER_SECRET"), Send: regfastgrpc.Sender(plaintext),
		},
	})
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(regfastgrpc.UnaryServerInterceptor(member, keyOf)))
	server.RegisterService(&counterService, counts)
	regfastgrpc.RegisterHandover(server, member)
	go server.Serve(listener)
	defer server.GracefulStop()
	<-ctx.Done() // by a signal
	return member.Shutdown(context.Background())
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
