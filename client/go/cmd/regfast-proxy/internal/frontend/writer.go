// SPDX-License-Identifier: MIT

package frontend

import (
	"bufio"
	"net"
	"net/http"
	"strconv"
	"time"
)

const lingerTime = 500 * time.Millisecond

// A responseWriter relies on handlers that set their status explicitly, as httputil.ReverseProxy does.
type responseWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	handler *Handler
	began   time.Time
	// A stream of HTTP/2 needs a time limit for each write, because it can stall while its connection goes on.
	isHTTP2          bool
	isHijacked       bool
	closesConnection bool
	// requestBody is nil unless the request has a body that can be repeated.
	requestBody *bodyBuffer
}

func (h *Handler) newResponseWriter(w http.ResponseWriter, r *http.Request) *responseWriter {
	return &responseWriter{
		ResponseWriter: w,
		control:        http.NewResponseController(w),
		handler:        h,
		began:          time.Now(),
		isHTTP2:        r.ProtoMajor == 2,
	}
}

// beginReply counts a request now, because a stream may last for days.
func (w *responseWriter) beginReply(status int) {
	w.handler.delays.WithLabelValues(strconv.Itoa(status)).Observe(time.Since(w.began).Seconds())
	if w.requestBody != nil {
		w.requestBody.releaseOnceSent()
	}
}

func (w *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.beginReply(status)
		w.completeHeader()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *responseWriter) completeHeader() {
	header := w.Header()
	if _, hasType := header["Content-Type"]; !hasType {
		// This keeps net/http from guessing a type.
		header["Content-Type"] = nil
	}
	if w.closesConnection || w.handler.isDraining.Load() {
		header.Set("Connection", "close")
	}
}

// Hijack hides the connection's method CloseWrite. When the server closes a WebSocket, the proxy would otherwise
// only half-close it, and keep it for as long as the client likes.
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	socket, buffers, err := w.control.Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.isHijacked = true
	w.beginReply(http.StatusSwitchingProtocols)
	return struct{ net.Conn }{socket}, buffers, nil
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.startTimer()
	defer w.stopTimer()
	return w.ResponseWriter.Write(p)
}

func (w *responseWriter) FlushError() error {
	w.startTimer()
	defer w.stopTimer()
	return w.control.Flush()
}

func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *responseWriter) startTimer() {
	if w.isHTTP2 {
		_ = w.control.SetWriteDeadline(time.Now().Add(w.handler.config.Timeout))
	}
}

func (w *responseWriter) stopTimer() {
	if w.isHTTP2 {
		_ = w.control.SetWriteDeadline(time.Time{})
	}
}

// linger lets a client read an early reply to its upload. Closing a connection or a stream with unread data resets it.
func (w *responseWriter) linger() {
	if w.isHijacked {
		return
	}
	if err := w.control.Flush(); err == nil {
		time.Sleep(lingerTime)
	}
}
