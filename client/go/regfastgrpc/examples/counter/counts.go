// SPDX-License-Identifier: MIT

package main

// This file is the service itself. It uses well-known message types, so that it needs no generated code.

import (
	"context"
	"fmt"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
)

var plaintext = grpc.WithTransportCredentials(insecure.NewCredentials())

type counts struct {
	id    string
	byKey *regfast.Map[int]
}

func encode(count int) ([]byte, error)  { return []byte(strconv.Itoa(count)), nil }
func decode(digits []byte) (int, error) { return strconv.Atoi(string(digits)) }

func newCounts(id string) *counts { return &counts{id: id, byKey: regfast.NewMap(encode, decode)} }

func (c *counts) add(ctx context.Context, key string) (*wrapperspb.StringValue, error) {
	count, err := c.byKey.Update(ctx, key, func(count int, _ bool) (int, error) { return count + 1, nil })
	if err != nil {
		return nil, err
	}
	return wrapperspb.String(fmt.Sprint(c.id, " ", count)), nil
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
	return intercept(ctx, &request, info, func(ctx context.Context, _ any) (any, error) {
		return server.(*counts).add(ctx, request.Value)
	})
}
