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
	"sync/atomic"
	"time"
)

// portHint is for a peer that has never answered as a registry.
const portHint = "this is a registry's client port (" + defaultPort + " by default), not its gossip port"

const (
	// Calls wait while maxQueueSize bytes of requests are unsent.
	maxQueueSize = 128 << 10
	// A queue of batchSize bytes is written even if more requests are about to follow.
	batchSize      = 2 << 10
	readBufferSize = 16 << 10
)

// A conn is a connection to one registry, on which requests are pipelined.
type conn struct {
	target
	socket        *net.TCPConn
	acceptedToken string
	// ctx ends with the connection, and has the reason as its cause.
	ctx  context.Context
	fail context.CancelCauseFunc

	idleCalls sync.Pool
	// resuming counts the calls that have their replies, and are not released yet.
	resuming atomic.Int32
	// queued has an element if the writing goroutine should take the queue.
	queued chan struct{}

	// mu broadcasts when the writing goroutine has taken the queue.
	mu monitor
	// queue has the encoded requests for the next write.
	queue []byte
	// isWriteDue is set once the writing goroutine has been woken for this queue.
	isWriteDue bool
	// hasWrapped is set once lastID has overflowed, so that the next id may still be in use.
	hasWrapped bool
	lastID     uint32
	// handlers has the subscriptions and heartbeats by request id. They run on the reading goroutine.
	handlers map[uint32]func(frame)
	// calls has the unanswered calls by request id.
	calls map[uint32]*call
	// expiry runs expireCalls at nextExpiry, which is zero if no call has set the timer.
	expiry     *time.Timer
	nextExpiry time.Time
	// endErr is set once no more replies can arrive.
	endErr error
}

// dial connects and authenticates. The connection outlives ctx, but not the client.
func (c *Client) dial(ctx context.Context, to target) (*conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", to.addr)
	if err != nil {
		return nil, err
	}
	token := c.credentials.currentToken()
	config := c.credentials.tlsConfig(to.givenHost)
	hasPlaintextToken := token != "" && config == nil
	stream := socket
	if config != nil {
		stream, err = handshake(ctx, socket, config)
	} else if hasPlaintextToken && !socket.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
		err = fmt.Errorf("%w: a token is sent in plaintext only to loopback; set CAFile or REGFAST_CA", ErrTLS)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}

	cn := c.newConn(to, socket, stream)
	cn.socket = socket.(*net.TCPConn)
	if token != "" {
		if err := cn.authenticate(ctx, token); err != nil {
			cn.close()
			return nil, err
		}
	}
	// Without TLS, nothing would keep the token from going to a forged address.
	if !c.options.NoDiscovery && !hasPlaintextToken {
		cn.send(opRegistries, nil, func(f frame) { c.registries.learn(to, f) })
	}
	return cn, nil
}

// newConn starts the goroutines of a connection. stream is the socket itself, or TLS on top of it.
func (c *Client) newConn(to target, socket io.Closer, stream io.ReadWriter) *conn {
	cn := &conn{
		target:   to,
		queued:   make(chan struct{}, 1),
		queue:    []byte(preface),
		handlers: map[uint32]func(frame){},
		calls:    map[uint32]*call{},
	}
	cn.expiry = time.AfterFunc(time.Hour, cn.expireCalls)
	cn.ctx, cn.fail = context.WithCancelCause(c.ctx)
	c.tasks.Go(func() {
		cn.fail(cn.read(stream))
		cn.endCalls(context.Cause(cn.ctx))
	})
	c.tasks.Go(func() { cn.fail(cn.write(stream)) })
	c.tasks.Go(func() {
		<-cn.ctx.Done()
		socket.Close()
	})
	return cn
}

func handshake(ctx context.Context, socket net.Conn, config *tls.Config) (net.Conn, error) {
	stream := tls.Client(socket, config)
	err := stream.HandshakeContext(ctx)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, fmt.Errorf("%w: %w; check the CA file and the server name", ErrTLS, err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, fmt.Errorf("%w: %w; check that the registry serves TLS, and that %s", ErrTLS, err, portHint)
	case err != nil:
		// A registry that stops also ends handshakes, so this error is not a refusal.
		return nil, fmt.Errorf("TLS handshake: %w; check that the registry serves TLS, and that %s", err, portHint)
	}
	return stream, nil
}

func (cn *conn) authenticate(ctx context.Context, token string) error {
	_, _, err := cn.roundTrip(ctx, opAuth, []byte(token))
	if err == nil {
		cn.acceptedToken = token
	}
	return err
}

// isOpen reports whether the connection can carry requests. cn may be nil.
func (cn *conn) isOpen() bool { return cn != nil && cn.ctx.Err() == nil }

// close ends the connection. cn may be nil.
func (cn *conn) close() {
	if cn != nil {
		cn.fail(net.ErrClosed)
	}
}

// read delivers replies until the connection fails. Replies that have arrived together are delivered together.
func (cn *conn) read(stream io.Reader) error {
	r := bufio.NewReaderSize(stream, readBufferSize)
	var arrived []delivery
	defer func() { cn.dispatch(arrived) }()
	for isFirst := true; ; isFirst = false {
		if !hasFrame(r) {
			cn.dispatch(arrived)
			clear(arrived)
			arrived = arrived[:0]
		}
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
		arrived = append(arrived, delivery{frame: f})
	}
}

// A delivery is a reply with its call or its handler. A late reply has neither.
type delivery struct {
	frame
	call   *call
	handle func(frame)
}

// dispatch passes replies to their calls and handlers. It finds all recipients before it wakes the first,
// which would compete for the lock.
func (cn *conn) dispatch(arrived []delivery) {
	cn.mu.Lock()
	for i := range arrived {
		d := &arrived[i]
		d.call = cn.calls[d.id]
		if d.call != nil {
			delete(cn.calls, d.id)
			cn.resuming.Add(1)
			continue
		}
		d.handle = cn.handlers[d.id]
		isSubscription := d.op == opWatch || d.op == opRegistries
		if !isSubscription {
			delete(cn.handlers, d.id)
		}
	}
	cn.mu.Unlock()
	for _, d := range arrived {
		if d.call != nil {
			d.call.notify(callEvent{reply: d.frame})
		} else if d.handle != nil {
			d.handle(d.frame)
		}
	}
}

// write sends all queued requests together. Callers never write, because a write may block for longer
// than their contexts allow.
func (cn *conn) write(stream io.Writer) error {
	var batch []byte
	for {
		select {
		case <-cn.queued:
		case <-cn.ctx.Done():
			return net.ErrClosed
		}
		cn.mu.update(func() {
			batch, cn.queue = cn.queue, batch
			cn.queue = cn.queue[:0]
			cn.isWriteDue = false
		})
		if _, err := stream.Write(batch); err != nil {
			return err
		}
	}
}

// isIDInUse reports whether a request with this id still awaits a reply. The caller holds the lock.
func (cn *conn) isIDInUse(id uint32) bool { return cn.handlers[id] != nil || cn.calls[id] != nil }

// enqueue queues a request, and returns its id. The caller holds the lock.
func (cn *conn) enqueue(op uint8, payload []byte) uint32 {
	cn.lastID++
	cn.hasWrapped = cn.hasWrapped || cn.lastID == 0
	for cn.hasWrapped && cn.isIDInUse(cn.lastID) {
		cn.lastID++
	}
	cn.queue = frame{op: op, id: cn.lastID, payload: payload}.appendTo(cn.queue)
	// Callers that are about to run will probably add requests. The last of them starts the write.
	if cn.resuming.Load() == 0 || len(cn.queue) >= batchSize {
		cn.startWrite()
	}
	return cn.lastID
}

// startWrite wakes the writing goroutine if it has work. The caller holds the lock.
func (cn *conn) startWrite() {
	if len(cn.queue) > 0 && !cn.isWriteDue {
		cn.isWriteDue = true
		cn.queued <- struct{}{}
	}
}

// send queues a subscription or a heartbeat, and passes each of its replies to handle. It ignores
// maxQueueSize, because a connection has at most one outstanding request of each of these kinds.
func (cn *conn) send(op uint8, payload []byte, handle func(frame)) {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	id := cn.enqueue(op, payload)
	cn.handlers[id] = handle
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

// receive waits for a reply. One that has already arrived is returned even if the connection has ended.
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
