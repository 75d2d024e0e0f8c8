// SPDX-License-Identifier: MIT

package regfast

// This file receives the messages of the exclusive handover.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"regfast/internal/exclusive"
)

// maxUnproven bounds the messages that have not proved the secret. A valid MAC may have been recorded, so only
// the machine proves a message, by accepting its entries.
const maxUnproven = 64

var errEvicted = errors.New("too many messages have not proved the secret")

type deadliner interface{ SetReadDeadline(time.Time) error }

// A budget evicts the oldest unproven messages, so that idle visitors cannot crowd out the members.
type budget struct {
	mu       sync.Mutex
	messages []*incoming
}

func (b *budget) add(in *incoming) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.messages) == maxUnproven {
		b.messages[0].setDeadline(time.Now())
		b.messages = slices.Delete(b.messages, 0, 1)
	}
	b.messages = append(b.messages, in)
}

func (b *budget) has(in *incoming) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.messages, in)
}

func (b *budget) remove(in *incoming) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.messages = slices.DeleteFunc(b.messages, func(other *incoming) bool { return other == in })
}

// An incoming message limits the reads from its source.
type incoming struct {
	member  *exclusiveMember
	source  io.Reader
	arrival *exclusive.Arrival // nil unless entries are being installed
}

func (in *incoming) setDeadline(t time.Time) {
	if source, ok := in.source.(deadliner); ok {
		_ = source.SetReadDeadline(t) // without deadlines, the machine still cancels the message
	}
}

func (in *incoming) Read(p []byte) (int, error) {
	if in.arrival != nil {
		in.setReading(true)
		defer in.setReading(false)
	} else if !in.member.unproven.has(in) {
		return 0, errEvicted
	}
	return in.source.Read(p)
}

// setReading lets the time limit run only while the sender is awaited, because the application may be slow.
func (in *incoming) setReading(isReading bool) {
	e, deadline := in.member, time.Time{}
	if isReading {
		deadline = time.Now().Add(e.limit)
	}
	in.setDeadline(deadline)
	e.mu.Lock()
	defer e.mu.Unlock()
	in.arrival.Reading(e.now(), isReading)
}

// Receive takes one message of the exclusive handover from another member, and returns the reply. Call it
// only for a transport of your own: see [Exclusive.Send]. Calls must be able to run concurrently.
//
// If message has a method SetReadDeadline like that of a [net.Conn], Receive uses it to end stalled messages.
// Otherwise limit each read to the HandoverTimeout, and limit the number of calls.
func (r *Registration) Receive(message io.Reader) (reply string) {
	if r.exclusive == nil {
		return string(exclusive.Gone)
	}
	word, _ := r.exclusive.receive(message)
	return string(word)
}

// receive returns an error besides the reply if it has not read the whole message.
func (e *exclusiveMember) receive(source io.Reader) (exclusive.Reply, error) {
	in := &incoming{member: e, source: source}
	in.setDeadline(time.Now().Add(e.limit))
	e.unproven.add(in)
	defer e.unproven.remove(in)
	entries, t, err := exclusive.NewReader(in, e.options.Secret, cmp.Or(e.options.SecondSecret, e.options.Secret))
	if err == nil && !t.Kind.HasEntries() {
		err = entries.Skip()
	}
	if err != nil {
		return e.refuse(err), err
	}
	var reply exclusive.Reply
	e.report(func() { in.arrival, reply = e.machine.Begin(e.now(), t) })
	switch {
	case reply == exclusive.Invalid:
		err = fmt.Errorf("%w: it comes from %q in the group %q", exclusive.ErrMalformed, t.Sender.ID, t.Group)
	case in.arrival != nil:
		e.unproven.remove(in)
		in.setDeadline(time.Time{})
		err = e.install(entries, t, in.arrival)
		e.report(func() { reply = e.machine.End(e.now(), in.arrival, err == nil) })
	case t.Kind.HasEntries():
		return reply, entries.Skip() // only so that the sender gets the reply
	}
	if err != nil {
		return e.refuse(err), err
	}
	return reply, nil
}

// refuse returns the reply to a message that cannot be read.
func (e *exclusiveMember) refuse(err error) exclusive.Reply {
	reply := exclusive.Invalid
	if errors.Is(err, exclusive.ErrProof) {
		reply = exclusive.Denied
	} else if !errors.Is(err, exclusive.ErrMalformed) {
		return exclusive.Retry
	}
	e.warnRarely("regfast: a message of the exclusive handover was refused", "error", err)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.machine.Refused()
	return reply
}

// install returns nil at the end mark.
func (e *exclusiveMember) install(entries *exclusive.Reader, t *exclusive.Envelope, a *exclusive.Arrival) error {
	if err := e.mu.await(e.ctx, a.IsReady); err != nil {
		return err
	}
	for {
		switch entry, err := entries.Next(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case entry.IsOversized:
			e.mu.update(func() { a.Skip(entry.Position) })
		default:
			if err := e.installEntry(a, positionOf(t.Placement, entry.Key), entry); err != nil {
				e.warnRarely("regfast: Install has failed", "sender", t.Sender.ID, "key", cleanText(entry.Key), "error", err)
			}
		}
	}
}

func (e *exclusiveMember) installEntry(a *exclusive.Arrival, position uint64, entry exclusive.Entry) error {
	e.calling.Lock()
	defer e.calling.Unlock()
	e.mu.Lock()
	isWanted := a.Wants(position)
	e.mu.Unlock()
	if !isWanted {
		return nil
	}
	err := guarded(func() error {
		if e.options.Install == nil {
			return errors.New("this member has no Install; give it one that discards the entry if that is intended")
		}
		return e.options.Install(entry.Key, entry.Value)
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	a.Installed(e.now(), position, err == nil)
	return err
}

func (e *exclusiveMember) serveHTTP(w http.ResponseWriter, r *http.Request) {
	// The deadlines replace the server's limits for ordinary requests.
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Time{})
	reply, err := e.receive(struct {
		io.Reader
		deadliner
	}{r.Body, control})
	deadline := time.Now().Add(e.limit)
	_ = control.SetWriteDeadline(deadline)
	if err != nil && r.ProtoMajor == 1 { // the server would wait for the rest of the body
		w.Header().Set("Connection", "close")
		deadline = time.Now()
	}
	_ = control.SetReadDeadline(deadline)
	w.WriteHeader(replyStatuses[reply])
	_, _ = io.WriteString(w, string(reply)) // the sender repeats a message without a reply
}
