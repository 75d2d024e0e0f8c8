// SPDX-License-Identifier: MIT

package regfast

// This file carries the messages of the exclusive handover.

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"regfast/internal/exclusive"
)

const (
	handoverPath       = "/.regfast/handover"
	transferBufferSize = 64 << 10
	refusalLogInterval = 10 * time.Second

	// Offers fail while two watches disagree. After this many failures, that has lasted for two seconds.
	failuresUntilLog = 14
)

var replyStatuses = map[exclusive.Reply]int{
	exclusive.OK:      http.StatusOK,
	exclusive.Retry:   http.StatusServiceUnavailable,
	exclusive.Gone:    http.StatusGone,
	exclusive.Denied:  http.StatusForbidden,
	exclusive.Invalid: http.StatusBadRequest,
}

// Send and Abort are part of [exclusive.Host].

func (e *exclusiveMember) Send(m *exclusive.Message) {
	ctx, cancel := context.WithTimeout(e.ctx, e.limit)
	e.messages[m] = cancel
	in, out := io.Pipe()
	context.AfterFunc(ctx, func() { out.CloseWithError(ctx.Err()) })
	e.tasks.Go(func() { out.CloseWithError(e.pack(ctx, m, out)) })
	e.tasks.Go(func() {
		reply, err := e.options.Send(ctx, m.Group, m.Addr, in)
		cancel()
		e.report(func() {
			delete(e.messages, m)
			e.machine.Replied(e.now(), m, exclusive.Reply(reply))
		})
		if reply != string(exclusive.OK) && (m.Failures == failuresUntilLog || m.Failures == 0 && isFinal(reply)) {
			e.log.Warn("regfast: a member does not take its keys; check that it is reachable, and has the same secret and transport",
				"receiver", m.Receiver.ID, "addr", m.Addr, "reply", cleanText(reply), "error", err)
		}
	})
}

func isFinal(reply string) bool {
	return reply == string(exclusive.Denied) || reply == string(exclusive.Invalid)
}

func (e *exclusiveMember) Abort(m *exclusive.Message) { e.messages[m]() }

func (e *exclusiveMember) pack(ctx context.Context, m *exclusive.Message, out io.Writer) error {
	buffer := bufio.NewWriterSize(out, transferBufferSize)
	w := exclusive.NewWriter(buffer, &m.Ticket, e.options.Secret)
	var err error
	if m.Kind != exclusive.Offer && len(m.Ranges) > 0 {
		err = e.options.Pack(Keys{m.Keys}, w.Add)
	}
	// The keys of an aborted message may have been dropped while they were packed.
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	return cmp.Or(w.Close(), buffer.Flush())
}

// Receive takes one message of the exclusive handover from another member, and returns the reply. Call it
// only for a transport of your own: see [Exclusive.Send]. Limit the reads to the HandoverTimeout.
func (r *Registration) Receive(message io.Reader) (reply string) {
	if r.exclusive == nil {
		return string(exclusive.Gone)
	}
	return string(r.exclusive.receive(message))
}

func (e *exclusiveMember) receive(message io.Reader) exclusive.Reply {
	secrets := []string{e.options.Secret, cmp.Or(e.options.SecondSecret, e.options.Secret)}
	in, t, err := exclusive.NewReader(bufio.NewReaderSize(message, transferBufferSize), secrets...)
	if err == nil && t.Kind == exclusive.Offer {
		err = skipEntries(in)
	}
	if err != nil {
		return e.refuse(err)
	}
	var arrival *exclusive.Arrival
	var reply exclusive.Reply
	e.report(func() { arrival, reply = e.machine.Begin(e.now(), t) })
	switch {
	case reply == exclusive.Invalid:
		return e.refuse(fmt.Errorf("%w: it is for the group %q", exclusive.ErrMalformed, t.Group))
	case arrival != nil:
		return e.install(in, t, arrival)
	case t.Kind != exclusive.Offer:
		_ = skipEntries(in) // only so that the sender gets the reply
	}
	return reply
}

func skipEntries(in *exclusive.Reader) error {
	for {
		if _, _, err := in.Next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// refuse returns the reply to a message that cannot be read.
func (e *exclusiveMember) refuse(err error) exclusive.Reply {
	reply := exclusive.Invalid
	if errors.Is(err, exclusive.ErrProof) {
		reply = exclusive.Denied
	} else if !errors.Is(err, exclusive.ErrMalformed) {
		return exclusive.Retry
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stats.Refused++; time.Since(e.refusedAt) >= refusalLogInterval {
		e.refusedAt = time.Now()
		e.log.Warn("regfast: a message of the exclusive handover was refused", "error", err, "refused", e.stats.Refused)
	}
	return reply
}

func (e *exclusiveMember) install(in *exclusive.Reader, t *exclusive.Ticket, a *exclusive.Arrival) (reply exclusive.Reply) {
	err := e.mu.await(e.ctx, a.IsReady)
	for err == nil {
		var key string
		var value []byte
		if key, value, err = in.Next(); err != nil {
			break
		}
		if err = e.installEntry(a, positionOf(t.Placement, key), key, value); err != nil {
			e.log.Warn("regfast: Install has failed", "sender", t.Sender.ID, "error", err)
			err = fmt.Errorf("%v", err) // it must not pass for the end mark
			_ = skipEntries(in)
		}
	}
	e.report(func() {
		reply = e.machine.End(e.now(), a, err == io.EOF)
		if reply == exclusive.OK && t.Kind == exclusive.Transfer && len(t.Ranges) > 0 {
			e.stats.Received++
			e.log.Info("regfast: keys have been received", "sender", t.Sender.ID, "share", t.Ranges.Share())
		}
	})
	if err != io.EOF {
		return e.refuse(err)
	}
	return reply
}

func (e *exclusiveMember) installEntry(a *exclusive.Arrival, position uint64, key string, value []byte) error {
	e.calling.Lock()
	defer e.calling.Unlock()
	e.mu.Lock()
	isWanted := a.Wants(position)
	e.mu.Unlock()
	if !isWanted {
		return nil
	}
	return e.options.Install(key, value)
}

func (e *exclusiveMember) useHTTP(group string) {
	e.http = &http.Transport{
		DialContext:         (&net.Dialer{Timeout: e.limit}).DialContext,
		TLSClientConfig:     e.options.TLS.Clone(),
		TLSHandshakeTimeout: e.limit,
		ForceAttemptHTTP2:   true,
		IdleConnTimeout:     e.limit,
	}
	if config := e.http.TLSClientConfig; config != nil {
		config.ServerName = cmp.Or(config.ServerName, group)
	}
	e.options.Send = e.sendHTTP
}

func (e *exclusiveMember) sendHTTP(ctx context.Context, _, addr string, message io.Reader) (string, error) {
	scheme := "http://"
	if e.options.TLS != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+addr+handoverPath, message)
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/octet-stream")
	response, err := e.http.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(response.Body, maxNameSize))
	if err != nil || replyStatuses[exclusive.Reply(reply)] != response.StatusCode {
		return "", cmp.Or(err, fmt.Errorf("the response has the status %d, and is no reply to a transfer", response.StatusCode))
	}
	return string(reply), nil
}

func (e *exclusiveMember) serveHTTP(w http.ResponseWriter, r *http.Request) {
	// These replace the server's limits for ordinary requests. Without them, the machine still ends the message.
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(e.limit))
	_ = control.SetWriteDeadline(time.Now().Add(2 * e.limit))
	reply := e.receive(r.Body)
	w.WriteHeader(replyStatuses[reply])
	_, _ = io.WriteString(w, string(reply)) // the sender repeats a message without a reply
}
