// SPDX-License-Identifier: MIT

// The grpc-go server of `regfast bench compare`, which builds and starts it:
//
//	grpc_peer ID ADDR
//
// It answers every /R/Match with that member. It decodes each request and encodes each reply, and
// looks nothing up. All options are the defaults of grpc-go.
package main

import (
	"context"
	"log"
	"net"
	"os"

	"github.com/golang/protobuf/proto"
	"google.golang.org/grpc"
)

type request struct {
	Group string `protobuf:"bytes,1,opt,name=group,proto3"`
	Key   string `protobuf:"bytes,2,opt,name=key,proto3"`
}

func (m *request) Reset()         { *m = request{} }
func (m *request) String() string { return proto.CompactTextString(m) }
func (m *request) ProtoMessage()  {}

type reply struct {
	Id    string `protobuf:"bytes,1,opt,name=id,proto3"`
	Group string `protobuf:"bytes,2,opt,name=group,proto3"`
	Addr  string `protobuf:"bytes,3,opt,name=addr,proto3"`
}

func (m *reply) Reset()         { *m = reply{} }
func (m *reply) String() string { return proto.CompactTextString(m) }
func (m *reply) ProtoMessage()  {}

func match(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	var asked request
	if err := decode(&asked); err != nil {
		return nil, err
	}
	return &reply{Id: os.Args[1], Group: asked.Group, Addr: os.Args[2]}, nil
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("addr=%s", listener.Addr())
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "R",
		HandlerType: (*any)(nil),
		Methods:     []grpc.MethodDesc{{MethodName: "Match", Handler: match}},
	}, struct{}{})
	log.Fatal(server.Serve(listener))
}
