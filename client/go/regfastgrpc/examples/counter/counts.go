// SPDX-License-Identifier: MIT

package main

// This file is the service itself. It uses well-known message types, so that it needs no generated code.

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
)

var plaintext = grpc.WithTransportCredentials(insecure.NewCredentials())

type counts struct {
	id    string
	mu    sync.Mutex
	byKey map[string]int
}

func newCounts(id string) *counts { return &counts{id: id, byKey: map[string]int{}} }

func (c *counts) add(key string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey[key]++
	return fmt.Sprint(c.id, " ", c.byKey[key])
}

func (c *counts) pack(keys regfast.Keys, add func(key string, value []byte) error) error {
	c.mu.Lock()
	all := maps.Clone(c.byKey) // add can block, so it runs without the lock
	c.mu.Unlock()
	for key, count := range all {
		if !keys.Includes(key) {
			continue
		}
		if err := add(key, []byte(strconv.Itoa(count))); err != nil {
			return err
		}
	}
	return nil
}

func (c *counts) install(key string, value []byte) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey[key], err = strconv.Atoi(string(value))
	return err
}

func (c *counts) drop(keys regfast.Keys) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byKey, func(key string, _ int) bool { return keys.Includes(key) })
}

func callAdd(ctx context.Context, conn *grpc.ClientConn, key string) (string, error) {
	var reply wrapperspb.StringValue
	err := conn.Invoke(ctx, "/Counter/Add", wrapperspb.String(key), &reply)
	return reply.Value, err
}

var counterService = grpc.ServiceDesc{
	ServiceName: "Counter",
	HandlerType: new(any),
	Methods:     []grpc.MethodDesc{{MethodName: "Add", Handler: handleAdd}},
}

func handleAdd(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
	var request wrapperspb.StringValue
	if err := decode(&request); err != nil {
		return nil, err
	}
	info := &grpc.UnaryServerInfo{Server: server, FullMethod: "/Counter/Add"}
	return intercept(ctx, &request, info, func(context.Context, any) (any, error) {
		return wrapperspb.String(server.(*counts).add(request.Value)), nil
	})
}
