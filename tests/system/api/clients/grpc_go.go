// SPDX-License-Identifier: MIT

// One channel of grpc-go. ../channels.py describes the input and the output.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
)

type settings struct {
	Addrs     []string
	Policy    string
	TLS       bool
	CA        string `json:"ca_file"`
	Name      string
	TokenFile string `json:"token_file"`
	Window    int32
}

type call struct {
	ID        int
	Method    string
	Requests  [][]byte
	Stream    bool
	TimeoutMs int64 `json:"timeout_ms"`
	Group     string
	Keys      []string
}

// encoded is a message that protobuf passes on as it is.
type encoded struct{ bytes []byte }

func (m *encoded) Reset()                   { m.bytes = nil }
func (m *encoded) String() string           { return string(m.bytes) }
func (m *encoded) ProtoMessage()            {}
func (m *encoded) Marshal() ([]byte, error) { return m.bytes, nil }
func (m *encoded) Unmarshal(bytes []byte) error {
	m.bytes = append([]byte{}, bytes...)
	return nil
}

type line map[string]interface{}

var outputLock sync.Mutex

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func write(value line) {
	outputLock.Lock()
	defer outputLock.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(value))
}

func dial(s settings) *grpc.ClientConn {
	var state resolver.State
	for _, addr := range s.Addrs {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: addr})
	}
	list := manual.NewBuilderWithScheme("list")
	list.InitialState(state)
	security := grpc.WithInsecure()
	if s.TLS {
		security = grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{}))
	}
	if s.CA != "" {
		verified, err := credentials.NewClientTLSFromFile(s.CA, s.Name)
		check(err)
		security = grpc.WithTransportCredentials(verified)
	}
	channel, err := grpc.Dial("list:///registry", security, grpc.WithResolvers(list), grpc.WithInitialWindowSize(s.Window),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"`+s.Policy+`"}`))
	check(err)
	return channel
}

// matchEach asks as a client of the Go registry does: by generated code, one key after the other.
func matchEach(ctx context.Context, client RClient, c call) error {
	var owners []*MatchResponse
	for _, key := range c.Keys {
		owner, err := client.Match(ctx, &MatchRequest{Group: c.Group, Key: key})
		if err != nil {
			return err
		}
		owners = append(owners, owner)
	}
	write(line{"id": c.ID, "owners": owners})
	return nil
}

func unary(ctx context.Context, channel *grpc.ClientConn, c call, header *metadata.MD) error {
	var reply encoded
	err := channel.Invoke(ctx, c.Method, &encoded{c.Requests[0]}, &reply, grpc.Header(header))
	if err == nil {
		write(line{"id": c.ID, "reply": reply.bytes})
	}
	return err
}

func stream(ctx context.Context, channel *grpc.ClientConn, c call) error {
	kind := grpc.StreamDesc{ServerStreams: true, ClientStreams: len(c.Requests) > 1}
	s, err := channel.NewStream(ctx, &kind, c.Method)
	if err != nil {
		return err
	}
	for _, request := range c.Requests {
		_ = s.SendMsg(&encoded{request}) // RecvMsg returns the error
	}
	check(s.CloseSend())
	for {
		var reply encoded
		if err := s.RecvMsg(&reply); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		write(line{"id": c.ID, "reply": reply.bytes})
	}
}

func run(base context.Context, channel *grpc.ClientConn, c call) {
	ctx, cancel := context.WithTimeout(base, time.Duration(c.TimeoutMs)*time.Millisecond)
	defer cancel()
	var header metadata.MD
	var err error
	switch {
	case c.Keys != nil:
		err = matchEach(ctx, NewRClient(channel), c)
	case c.Stream:
		err = stream(ctx, channel, c)
	default:
		err = unary(ctx, channel, c, &header)
	}
	end := status.Convert(err)
	write(line{"id": c.ID, "code": end.Code(), "text": end.Message(), "stale": header["regfast-stale"] != nil})
}

func main() {
	var s settings
	check(json.Unmarshal([]byte(os.Args[1]), &s))
	channel := dial(s)
	base := context.Background()
	if s.TokenFile != "" {
		token, err := os.ReadFile(s.TokenFile)
		check(err)
		base = metadata.AppendToOutgoingContext(base, "authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c call
		check(input.Decode(&c))
		go run(base, channel, c)
	}
}
