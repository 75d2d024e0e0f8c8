// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"bytes"
	"context"
	"io"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
)

const (
	handoverMethod = "/regfast.v1.Handover/Transfer"
	chunkSize      = 64 << 10
)

var transferStream = grpc.StreamDesc{StreamName: "Transfer", ClientStreams: true, Handler: receive}

// RegisterHandover lets a server receive the transfers of an exclusive member, by the method
// /regfast.v1.Handover/Transfer. A transfer proves the group's secret, so your own interceptors should let it pass.
func RegisterHandover(server grpc.ServiceRegistrar, member *regfast.Registration) {
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "regfast.v1.Handover",
		HandlerType: new(any),
		Streams:     []grpc.StreamDesc{transferStream},
	}, member)
}

// receive needs no timer, because the sender's deadline also ends the stream here.
func receive(member any, stream grpc.ServerStream) error {
	return stream.SendMsg(wrapperspb.String(member.(*regfast.Registration).Receive(&chunkReader{stream: stream})))
}

type chunkReader struct {
	stream grpc.ServerStream
	rest   []byte
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		var chunk wrapperspb.BytesValue
		if err := r.stream.RecvMsg(&chunk); err != nil {
			return 0, err
		}
		r.rest = chunk.Value
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Sender returns a function for [regfast.Exclusive.Send] that sends transfers by gRPC. The options must include
// credentials. It uses no proxy. With TLS it expects the group's name in the members' certificates, unless
// the credentials or [grpc.WithAuthority] name another.
func Sender(options ...grpc.DialOption) func(ctx context.Context, group, addr string, message io.Reader) (string, error) {
	return func(ctx context.Context, group, addr string, message io.Reader) (string, error) {
		dial := func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
		conn, err := grpc.NewClient("passthrough:///"+group, append([]grpc.DialOption{grpc.WithContextDialer(dial)}, options...)...)
		if err != nil {
			return "", err
		}
		defer conn.Close()
		stream, err := conn.NewStream(ctx, &transferStream, handoverMethod)
		if err != nil {
			return "", err
		}
		return send(stream, message)
	}
}

func send(stream grpc.ClientStream, message io.Reader) (string, error) {
	for buffer := make([]byte, chunkSize); ; {
		n, err := message.Read(buffer)
		if n > 0 && stream.SendMsg(wrapperspb.Bytes(bytes.Clone(buffer[:n]))) != nil || err == io.EOF {
			break // after an error, RecvMsg has the reason or an early reply
		}
		if err != nil {
			return "", err
		}
	}
	_ = stream.CloseSend() // it cannot fail
	var reply wrapperspb.StringValue
	err := stream.RecvMsg(&reply)
	return reply.Value, err
}
