// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"bytes"
	"context"
	"io"
	"math"
	"net"
	"os"
	"time"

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

// receive is the handler of handoverMethod.
func receive(member any, stream grpc.ServerStream) error {
	message := &chunkReader{stream: stream, deadline: time.NewTimer(math.MaxInt64)}
	defer message.deadline.Stop()
	reply := member.(*regfast.Registration).Receive(message)
	return stream.SendMsg(wrapperspb.String(reply))
}

// A chunkReader reads the chunks of a stream as one message.
type chunkReader struct {
	stream   grpc.ServerStream
	deadline *time.Timer
	rest     []byte
	err      error
}

// SetReadDeadline lets the member end a stalled message.
func (r *chunkReader) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		r.deadline.Stop()
	} else {
		r.deadline.Reset(time.Until(t))
	}
	return nil
}

// next waits for a chunk until the deadline. It needs a goroutine, because only the handler's return
// interrupts RecvMsg.
func (r *chunkReader) next() ([]byte, error) {
	var chunk wrapperspb.BytesValue
	result := make(chan error, 1)
	go func() { result <- r.stream.RecvMsg(&chunk) }()
	select {
	case err := <-result:
		return chunk.Value, err
	case <-r.deadline.C:
		return nil, os.ErrDeadlineExceeded
	}
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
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

// send writes a message in chunks, and returns the reply.
func send(stream grpc.ClientStream, message io.Reader) (string, error) {
	buffer := make([]byte, chunkSize)
	for {
		n, err := message.Read(buffer)
		if n > 0 {
			chunk := wrapperspb.Bytes(bytes.Clone(buffer[:n]))
			if err := stream.SendMsg(chunk); err != nil {
				// RecvMsg returns the reason, or an early reply.
				break
			}
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return "", err
		}
	}
	// CloseSend cannot fail.
	_ = stream.CloseSend()
	var reply wrapperspb.StringValue
	err := stream.RecvMsg(&reply)
	return reply.Value, err
}
