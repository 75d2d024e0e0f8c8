// SPDX-License-Identifier: MIT

package forward

// This file copies the data of WebSockets. Most of them are idle most of the time, and each direction must keep a
// buffer while it waits. io.Copy would take 32 KiB for that, whatever the size of the messages.

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// lingerTime delays the report of a failed write, upon which the proxy closes both connections. The peer that has
// gone may have sent a last message, and the opposite direction needs time to pass all of it on. The end of that
// direction usually closes the connections sooner.
const lingerTime = 500 * time.Millisecond

// socketBuffers is ordered by size.
var socketBuffers = [...]socketPool{{size: 1 << 10}, {size: 8 << 10}, {size: copyBufferSize}}

type socketPool struct {
	size    int
	buffers sync.Pool
}

// A socket is the next hop's end of a WebSocket. httputil.ReverseProxy calls io.Copy for both directions, and
// io.Copy leaves the work to the methods WriteTo and ReadFrom.
type socket struct{ io.ReadWriteCloser }

func (s socket) WriteTo(client io.Writer) (int64, error)  { return relay(client, s) }
func (s socket) ReadFrom(client io.Reader) (int64, error) { return relay(s, client) }

func (s socket) CloseWrite() error { return CloseWrite(s.ReadWriteCloser) }

// CloseWrite passes a half-close on. Each wrapper of a WebSocket's connection needs a method that calls it, because the
// proxy otherwise closes both connections, and the client loses the server's last messages.
func CloseWrite(wrapped io.Writer) error {
	if conn, ok := wrapped.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return http.ErrNotSupported
}

// relay is like io.Copy, but waits with a buffer that fits the previous message. Further messages of that size
// then need no additional reads and writes.
func relay(to io.Writer, from io.Reader) (total int64, err error) {
	var size int64
	for err == nil {
		size, err = relayMessage(to, from, poolFor(size))
		total += size
	}
	if err == io.EOF {
		return total, nil
	}
	return total, err
}

// poolFor returns the pool with the smallest buffers that a message does not fill, or else that with the largest.
func poolFor(messageSize int64) *socketPool {
	for i := range socketBuffers {
		if messageSize < int64(socketBuffers[i].size) {
			return &socketBuffers[i]
		}
	}
	return &socketBuffers[len(socketBuffers)-1]
}

// relayMessage copies until a read does not fill its buffer, which it takes for the end of a message.
// So a message that fills its buffer exactly is counted together with the next. It returns the number of bytes written.
func relayMessage(to io.Writer, from io.Reader, pool *socketPool) (size int64, err error) {
	for {
		n, err := pool.copyOnce(to, from)
		size += int64(n)
		if err != nil || n < pool.size {
			return size, err
		}
		pool = poolFor(copyBufferSize)
	}
}

// copyOnce writes the result of one read.
func (p *socketPool) copyOnce(to io.Writer, from io.Reader) (int, error) {
	buffer, ok := p.buffers.Get().(*[]byte)
	if !ok {
		buffer = new(make([]byte, p.size))
	}
	defer p.buffers.Put(buffer)
	n, readErr := from.Read(*buffer)
	if n == 0 {
		return 0, readErr
	}
	written, err := to.Write((*buffer)[:n])
	if err != nil {
		time.Sleep(lingerTime)
		return written, err
	}
	return written, readErr
}
