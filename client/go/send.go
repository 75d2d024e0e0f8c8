// SPDX-License-Identifier: MIT

package regfast

// This file sends the messages of the exclusive handover.

import (
	"bytes"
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

const handoverPath = "/.regfast/handover"

var errSampleIsFull = errors.New("regfast: the sample has enough entries")

var replyStatuses = map[exclusive.Reply]int{
	exclusive.OK:      http.StatusOK,
	exclusive.Retry:   http.StatusServiceUnavailable,
	exclusive.Gone:    http.StatusGone,
	exclusive.Denied:  http.StatusForbidden,
	exclusive.Invalid: http.StatusBadRequest,
}

// Send and Abort are part of [exclusive.Host].

func (e *exclusiveMember) Send(m *exclusive.Message) {
	ctx, cancel := context.WithCancel(e.ctx)
	e.messages[m] = cancel
	e.tasks.Go(func() {
		var reply string
		err := guarded(func() (err error) {
			reply, err = e.options.Send(ctx, m.Group, m.To, e.encode(ctx, m))
			return err
		})
		if err != nil && ctx.Err() == nil && m.Kind != exclusive.Answer {
			e.warnRarely("regfast: a message of the exclusive handover has failed", "receiver", m.Receiver.ID, "addr", m.To, "error", err)
		}
		cancel()
		e.report(func() {
			delete(e.messages, m)
			e.machine.Replied(e.now(), m, exclusive.Reply(reply))
		})
	})
}

func (e *exclusiveMember) Abort(m *exclusive.Message) { e.messages[m]() }

// encode returns the bytes of a message. Its entries are packed as they are read.
func (e *exclusiveMember) encode(ctx context.Context, m *exclusive.Message) io.Reader {
	if !m.Kind.HasEntries() {
		var b bytes.Buffer
		_ = exclusive.NewWriter(&b, &m.Envelope, e.options.Secret).Close() // a buffer cannot fail
		return &b
	}
	in, out := io.Pipe()
	context.AfterFunc(ctx, func() { out.CloseWithError(ctx.Err()) })
	e.tasks.Go(func() {
		p := packer{member: e, message: m, out: exclusive.NewWriter(out, &m.Envelope, e.options.Secret), oversized: map[uint64]bool{}}
		out.CloseWithError(p.run())
	})
	return in
}

// A packer writes the entries of one message.
type packer struct {
	member     *exclusiveMember
	message    *exclusive.Message
	out        *exclusive.Writer
	flushedAt  time.Duration
	size       exclusive.Size
	valueBytes int64
	oversized  map[uint64]bool
	err        error // that add has returned, even if Pack ignores it
}

func (p *packer) run() error {
	e, m := p.member, p.message
	var packErr error
	if p.err = p.flush(); p.err == nil && len(m.Ranges) > 0 && e.options.Pack != nil {
		keys := Keys{keys: m.Keys, isCopy: m.Kind != exclusive.Transfer}
		packErr = guarded(func() error { return e.options.Pack(keys, p.add) })
	}
	switch {
	case p.err == errSampleIsFull:
		packErr = nil
	case p.err != nil:
		return p.err
	case packErr != nil:
		e.warnRarely("regfast: Pack has failed", "receiver", m.Receiver.ID, "error", packErr)
	}
	result := exclusive.PackResult{HasFailed: packErr != nil, Size: p.size, Oversized: exclusive.SetOf(p.oversized)}
	var mayEnd bool
	e.report(func() { mayEnd = e.machine.Packed(m, result) })
	if !mayEnd {
		return errors.New("its entries could not all be packed")
	}
	return p.out.Close()
}

func (p *packer) flush() error {
	p.flushedAt = p.member.now()
	return p.out.Flush()
}

func (p *packer) add(key string, value []byte) error {
	if p.err == nil {
		p.err = p.write(key, value)
	}
	return p.err
}

func (p *packer) write(key string, value []byte) error {
	if len(key) > exclusive.MaxKeySize || len(value) > exclusive.MaxValueSize {
		return p.leaveOut(key, len(value))
	}
	if err := p.out.Add(key, value); err != nil {
		return err
	}
	p.size.Entries++
	p.size.Bytes += int64(len(key) + len(value))
	p.valueBytes += int64(len(value))
	if p.message.Kind == exclusive.Sample && (p.size.Entries == exclusive.SampleEntries || p.valueBytes >= exclusive.SampleSize) {
		return errSampleIsFull
	}
	if p.member.now()-p.flushedAt > p.member.limit/10 { // the receiver must see the progress of a slow Pack
		return p.flush()
	}
	return nil
}

func (p *packer) leaveOut(key string, valueSize int) error {
	p.member.warnRarely("regfast: a key cannot move, because an entry is too large; split its value into several entries",
		"key", cleanText(key), "key_size", len(key), "value_size", valueSize,
		"max_key_size", exclusive.MaxKeySize, "max_value_size", exclusive.MaxValueSize)
	position := positionOf(p.message.Placement, key)
	if len(p.oversized) < exclusive.MaxFailedKeys {
		p.oversized[position] = true
	}
	return p.out.MarkOversized(position)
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
