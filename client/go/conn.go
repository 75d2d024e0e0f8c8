// SPDX-License-Identifier: MIT

package regfast

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// portHint is for a peer that has never answered as a registry.
const portHint = "this is a registry's client port (" + defaultPort + " by default), not its gossip port"

// A conn is a connection to one registry, on which requests are pipelined.
type conn struct {
	target
	socket   *net.TCPConn
	token    string          // the last one that the registry has accepted
	ctx      context.Context // ends with the connection, and has the reason as its cause
	fail     context.CancelCauseFunc
	requests chan frame
	isPlain  bool // its requests lack the flags that release 0.1.0 refuses

	mu       sync.Mutex
	lastID   uint32
	handlers map[uint32]func(frame) // by request id; they run on the reading goroutine
}

// dial connects and authenticates. The connection outlives ctx, but not the client.
func (c *Client) dial(ctx context.Context, to target) (*conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", to.addr)
	if err != nil {
		return nil, err
	}
	token, config := c.credentials.currentToken(), c.credentials.tlsConfig(to.givenHost)
	isExposed := token != "" && config == nil
	stream := socket
	if config != nil {
		stream, err = handshake(ctx, socket, config)
	} else if isExposed && !socket.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
		err = fmt.Errorf("%w: a token is sent in plaintext only to loopback; set CAFile or REGFAST_CA", ErrTLS)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}

	cn := &conn{
		target:   to,
		socket:   socket.(*net.TCPConn),
		requests: make(chan frame, 64),
		handlers: map[uint32]func(frame){},
	}
	cn.ctx, cn.fail = context.WithCancelCause(c.ctx)
	c.tasks.Go(func() { cn.fail(cn.read(stream)) })
	c.tasks.Go(func() { cn.fail(cn.write(stream)) })
	c.tasks.Go(func() {
		<-cn.ctx.Done()
		socket.Close()
	})
	if token != "" {
		err = cn.authenticate(ctx, token)
	}
	// Without TLS, nothing would keep the token from going to a forged address.
	if err == nil && !c.options.NoDiscovery && !isExposed {
		_, err = cn.send(ctx, opRegistries, nil, func(f frame) { c.registries.learn(to, f) })
	}
	if err != nil {
		cn.close()
		return nil, err
	}
	return cn, nil
}

func handshake(ctx context.Context, socket net.Conn, config *tls.Config) (net.Conn, error) {
	stream := tls.Client(socket, config)
	err := stream.HandshakeContext(ctx)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, fmt.Errorf("%w: %w; check the CA file and the server name", ErrTLS, err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, fmt.Errorf("%w: %w; check that the registry serves TLS, and that %s", ErrTLS, err, portHint)
	case err != nil: // a registry that stops also ends handshakes, so this is no refusal
		return nil, fmt.Errorf("TLS handshake: %w; check that the registry serves TLS, and that %s", err, portHint)
	}
	return stream, nil
}

func (cn *conn) authenticate(ctx context.Context, token string) error {
	_, _, err := cn.roundTrip(ctx, opAuth, []byte(token))
	if err == nil {
		cn.token = token
	}
	return err
}

// isOpen and close accept a nil connection.
func (cn *conn) isOpen() bool { return cn != nil && cn.ctx.Err() == nil }

func (cn *conn) close() {
	if cn != nil {
		cn.fail(net.ErrClosed)
	}
}

func (cn *conn) read(stream io.Reader) error {
	r := bufio.NewReader(stream)
	for isFirst := true; ; isFirst = false {
		f, err := readFrame(r)
		if err != nil && isFirst {
			return fmt.Errorf("the connection has ended: %w; check that %s", err, portHint)
		}
		if err != nil {
			return fmt.Errorf("the connection has ended: %w", err)
		}
		if f.op == opConnectionError {
			_, err := f.result()
			return cmp.Or(err, errMalformed)
		}
		if f.op == opWatch && f.status == statusStale && len(f.payload) == 0 {
			continue // it is meant for release 0.1.0, which knows no exceptions
		}
		cn.mu.Lock()
		handle := cn.handlers[f.id]
		if f.op != opWatch && f.op != opRegistries {
			delete(cn.handlers, f.id)
		}
		cn.mu.Unlock()
		if handle != nil {
			handle(f)
		}
	}
}

// write sends the requests that are waiting together.
func (cn *conn) write(stream io.Writer) error {
	w := bufio.NewWriter(stream)
	_, err := w.WriteString(preface)
	for err == nil {
		select {
		case f := <-cn.requests:
			if _, err = w.Write(f.encode()); len(cn.requests) == 0 {
				err = w.Flush()
			}
		case <-cn.ctx.Done():
			err = net.ErrClosed
		}
	}
	return err
}

// send queues a request, and passes each of its replies to handle. It returns the request id.
func (cn *conn) send(ctx context.Context, op uint8, payload []byte, handle func(frame)) (uint32, error) {
	cn.mu.Lock()
	cn.lastID++
	for cn.handlers[cn.lastID] != nil { // the ids have wrapped around
		cn.lastID++
	}
	id := cn.lastID
	cn.handlers[id] = handle
	cn.mu.Unlock()
	select {
	case cn.requests <- frame{op: op, id: id, payload: payload}:
		return id, nil
	case <-cn.ctx.Done():
		return id, context.Cause(cn.ctx)
	case <-ctx.Done():
		return id, ctx.Err()
	}
}

// into returns a handler that passes replies to a channel.
func (cn *conn) into(replies chan<- frame) func(frame) {
	return func(f frame) {
		select {
		case replies <- f:
		case <-cn.ctx.Done():
		}
	}
}

// receive prefers a reply that has arrived to the end of the connection.
func (cn *conn) receive(ctx context.Context, replies <-chan frame) (frame, error) {
	select {
	case f := <-replies:
		return f, nil
	case <-cn.ctx.Done():
		if len(replies) > 0 {
			return <-replies, nil
		}
		return frame{}, context.Cause(cn.ctx)
	case <-ctx.Done():
		return frame{}, ctx.Err()
	}
}

// roundTrip sends a request, and returns the payload and the result of its reply.
func (cn *conn) roundTrip(ctx context.Context, op uint8, payload []byte) ([]byte, ClusterState, error) {
	replies := make(chan frame, 1)
	var f frame
	id, err := cn.send(ctx, op, payload, cn.into(replies))
	if err == nil {
		f, err = cn.receive(ctx, replies)
	}
	if err != nil || f.op != op {
		cn.mu.Lock()
		delete(cn.handlers, id)
		cn.mu.Unlock()
		return nil, Unavailable, cmp.Or(err, errMalformed)
	}
	state, err := f.result()
	return f.payload, state, err
}
