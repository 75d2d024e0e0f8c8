// SPDX-License-Identifier: MIT

package main

// This file is the service itself. It uses well-known message types, so that it needs no generated code.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var plaintext = grpc.WithTransportCredentials(insecure.NewCredentials())

type counts struct {
	id         string
	onReceived func(sender string)
	mu         sync.Mutex
	byKey      map[string]int
}

// A batch is a whole transfer, and so is its own end mark. Beyond 4 MiB, use a stream instead.
type batch struct {
	Sender string
	Counts map[string]int
}

func newCounts(id string) *counts { return &counts{id: id, byKey: map[string]int{}} }

func (c *counts) add(key string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey[key]++
	return fmt.Sprint(c.id, " ", c.byKey[key]), nil
}

func (c *counts) drop(isLost func(key string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byKey, func(key string, _ int) bool { return isLost(key) })
}

func (c *counts) sendTo(ctx context.Context, addr string, includes func(key string) bool) error {
	c.mu.Lock()
	moving := maps.Clone(c.byKey)
	c.mu.Unlock()
	maps.DeleteFunc(moving, func(key string, _ int) bool { return !includes(key) })
	text, err := json.Marshal(batch{c.id, moving})
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(addr, plaintext, grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Invoke(ctx, "/Counter/Receive", wrapperspb.String(string(text)), new(wrapperspb.StringValue))
}

func (c *counts) receive(text string) (string, error) {
	var b batch
	if err := json.Unmarshal([]byte(text), &b); err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.byKey, b.Counts)
	c.onReceived(b.Sender)
	return "", nil
}

func callAdd(ctx context.Context, conn *grpc.ClientConn, key string) (string, error) {
	var reply wrapperspb.StringValue
	err := conn.Invoke(ctx, "/Counter/Add", wrapperspb.String(key), &reply)
	return reply.Value, err
}

var counterService = grpc.ServiceDesc{
	ServiceName: "Counter",
	HandlerType: new(any),
	Methods:     []grpc.MethodDesc{method("Add", (*counts).add), method("Receive", (*counts).receive)},
}

func method(name string, call func(*counts, string) (string, error)) grpc.MethodDesc {
	handler := func(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		var request wrapperspb.StringValue
		if err := decode(&request); err != nil {
			return nil, err
		}
		info := &grpc.UnaryServerInfo{Server: server, FullMethod: "/Counter/" + name}
		return intercept(ctx, &request, info, func(context.Context, any) (any, error) {
			reply, err := call(server.(*counts), request.Value)
			return wrapperspb.String(reply), err
		})
	}
	return grpc.MethodDesc{MethodName: name, Handler: handler}
}
