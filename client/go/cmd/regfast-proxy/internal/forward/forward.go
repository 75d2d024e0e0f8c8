// SPDX-License-Identifier: MIT

// Package forward passes requests to the next hop, and has the replies that the proxy gives itself.
package forward

import (
	"cmp"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ReservedPath begins the paths of the handover and of the hooks.
	ReservedPath = "/.regfast"
	// SidecarMetaKey is in the metadata of each sidecar.
	SidecarMetaKey = "regfast-proxy"
	// ProblemMetaKey is in the metadata of a member whose handover has a problem.
	ProblemMetaKey = "exclusive-problem"
	// ConnectTimeout limits a connection attempt, and a TLS handshake.
	ConnectTimeout = 5 * time.Second

	// The sender of requests must close an idle connection first, or a request may cross the close. Some servers
	// keep an idle connection for only two seconds.
	idleTimeout    = time.Second
	maxIdlePerHost = 256
	copyBufferSize = 32 << 10
)

// NewTransport returns a transport that keeps up to maxIdle idle connections, each for a second. Unless timeout
// is 0, it limits the wait for a reply, and for a peer that takes no data.
func NewTransport(timeout time.Duration, maxIdle int) *http.Transport {
	dialer := net.Dialer{Timeout: ConnectTimeout, Control: LimitStalls(timeout)}
	return &http.Transport{
		DialContext:           dialer.DialContext,
		TLSHandshakeTimeout:   ConnectTimeout,
		ResponseHeaderTimeout: timeout,
		MaxIdleConns:          maxIdle,
		MaxIdleConnsPerHost:   maxIdlePerHost,
		IdleConnTimeout:       idleTimeout,
		DisableCompression:    true,
	}
}

// A Control prepares the sockets of a dialer or a listener.
type Control func(network, addr string, socket syscall.RawConn) error

// LimitStalls lets the kernel end a connection whose peer takes no data. That covers WebSockets too.
func LimitStalls(timeout time.Duration) Control {
	return SocketOption(unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}

// SocketOption sets an option of setsockopt(2).
func SocketOption(level, option, value int) Control {
	return func(_, _ string, socket syscall.RawConn) error {
		var optionErr error
		err := socket.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), level, option, value) })
		return cmp.Or(err, optionErr)
	}
}

// NewReverseProxy returns a handler that calls rewrite for each request, and inspect for each response.
func NewReverseProxy(transport http.RoundTripper, rewrite func(*httputil.ProxyRequest), inspect func(*http.Response) error) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   rewrite,
		ModifyResponse: func(response *http.Response) error {
			err := inspect(response)
			if conn, isUpgraded := response.Body.(io.ReadWriteCloser); isUpgraded {
				response.Body = socket{conn}
			}
			return err
		},
		ErrorHandler: replyToError,
		// The default log would get a line for each stream that a move ends.
		ErrorLog:   log.New(io.Discard, "", 0),
		BufferPool: &copyBuffers{sync.Pool{New: func() any { return new([copyBufferSize]byte) }}},
	}
}

type copyBuffers struct{ pool sync.Pool }

func (b *copyBuffers) Get() []byte       { return b.pool.Get().(*[copyBufferSize]byte)[:] }
func (b *copyBuffers) Put(buffer []byte) { b.pool.Put((*[copyBufferSize]byte)(buffer)) }
