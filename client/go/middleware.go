// SPDX-License-Identifier: MIT

package regfast

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
)

// misdirectedHeader tells a refusal from a 421 of the application, whose handler may have had effects.
const misdirectedHeader = "Regfast-Misdirected"

// An Accept lets a member serve keys that it does not own, for clients that use [MatchOptions].
type Accept int

const (
	// AcceptZone also accepts the keys that the member owns within its zone.
	AcceptZone Accept = iota + 1
	// AcceptSpread accepts all keys while the member is in the ring. Only a client knows which are hot.
	AcceptSpread
)

// CheckOwner returns nil if this member should serve a key, and [ErrMisdirected] if another one should.
// Otherwise it fails as [Registration.Ownership] does. While the registries are unreachable, it goes by
// the last copy of the group. During a handover, a key belongs to the sender.
//
// With [Exclusive] it is [Registration.Acquire] and an immediate release, so the key may move at any time.
func (r *Registration) CheckOwner(ctx context.Context, key string, accept ...Accept) error {
	admission, err := r.Acquire(ctx, key, accept...)
	admission.Release()
	return err
}

// checkRing implements CheckOwner for a member that is not exclusive.
func (r *Registration) checkRing(ctx context.Context, key string, accept []Accept) error {
	ownership, err := r.Ownership(ctx, key)
	if err != nil {
		return err
	}
	if ownership.Mine || r.isAccepted(ctx, key, accept) {
		return nil
	}
	return fmt.Errorf("%w: the key belongs to %q at %s; retry", ErrMisdirected, ownership.ID, ownership.Addr)
}

// isAccepted reports whether an option covers a key that the member does not own.
func (r *Registration) isAccepted(ctx context.Context, key string, accept []Accept) bool {
	self := r.Member()
	watch, err := r.Watch()
	switch {
	case err != nil || self == nil || !self.InRing:
		return false
	case slices.Contains(accept, AcceptSpread):
		return true
	case slices.Contains(accept, AcceptZone):
		choice, err := watch.MatchWith(ctx, key, MatchOptions{Zone: self.Zone()})
		return err == nil && choice.ID == self.ID
	}
	return false
}

// Middleware passes a request to next only if [Registration.CheckOwner] accepts its key. keyOf returns
// the key, or "" for a request that any member may serve, such as a health check or a transfer. The token
// needs the grant read.
//
// Other requests get the status 421 with the header "Regfast-Misdirected: 1", and a [Transport] repeats
// them at the owner. A member that cannot find the owner, as before its first copy, answers 503.
// A request that has reached next may finish, even if its key moves. It counts for [Registration.Served].
// If it has a key, its response never has that header, so that nobody repeats it.
//
// A request that fails [Registration.CheckName] is refused in the same way, even without a key. The middleware
// removes [MemberHeader] from all other requests, so that next cannot pass it on to another service.
//
// With [Exclusive] it admits requests as [Registration.AcquireContext] does, but cancels a GET, HEAD or OPTIONS request
// after a tenth of the HandoverTimeout. Such a request is a stream if it asks for an upgrade to a protocol other than HTTP/2
// and TLS, or is a GET that is answered with text/event-stream. If a handler goes on after its cancellation, its reads and
// writes fail: a tenth of the HandoverTimeout later for a stream, and otherwise three tenths later.
// If it returns after [ErrKeyMoved] without a reply, the client gets the status 503. A successful reply that it had already
// begun is aborted, as is an empty one with the status 200, and any for a GET. Another method may still confirm its work, so
// reply with an error if you give up. A hijacked connection keeps its key until it is closed.
//
// The middleware also receives the transfers, which are POST requests for the path /.regfast/handover, so
// let those reach it without other authentication or a limit on their size. A key that is too long gets the status 400.
// It panics if it is given an Accept for an exclusive member, because the writes to such keys would be lost.
func Middleware(member *Registration, keyOf func(*http.Request) string, next http.Handler, accept ...Accept) http.Handler {
	if member.IsExclusive() && len(accept) > 0 {
		panic("regfast: Middleware cannot accept other keys at an exclusive member, because their writes would be lost; remove AcceptZone and AcceptSpread")
	}
	// The watch starts ahead of the requests, which report any error.
	_, _ = member.Watch()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := member.CheckName(r.Header[MemberHeader]); err != nil {
			writeMisdirected(w, err.Error())
			return
		}
		if _, isNamed := r.Header[MemberHeader]; isNamed {
			// An outer handler may be reading the map, as behind http.TimeoutHandler.
			r.Header = maps.Clone(r.Header)
			delete(r.Header, MemberHeader)
		}
		if member.exclusive != nil && r.Method == http.MethodPost && r.URL.EscapedPath() == handoverPath {
			member.exclusive.serveHTTP(w, r)
			return
		}
		key := keyOf(r)
		if key == "" {
			next.ServeHTTP(w, r)
			return
		}
		if err := member.serveKey(admittedWriter{w}, r, key, next, accept); err != nil {
			writeRefusal(w, err)
		}
	})
}

// writeRefusal answers a request that was not admitted. The replies name no address, since a proxy may pass
// them to a visitor.
func writeRefusal(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, errKeyTooLong):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case isNotOwner(err):
		writeMisdirected(w, "regfast: this member does not own the key; retry at its owner")
	default:
		http.Error(w, "regfast: this member cannot find the owner of the key; see its log", http.StatusServiceUnavailable)
	}
}

func writeMisdirected(w http.ResponseWriter, text string) {
	w.Header().Set(misdirectedHeader, "1")
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, text, http.StatusMisdirectedRequest)
}

// serveKey calls next if the request is admitted.
func (r *Registration) serveKey(w admittedWriter, request *http.Request, key string, next http.Handler, accept []Accept) error {
	if r.exclusive != nil {
		return r.serveExclusive(w, request, key, next)
	}
	if err := r.checkRing(request.Context(), key, accept); err != nil {
		return err
	}
	r.Served(key, 1)
	next.ServeHTTP(w, request)
	return nil
}

// An admittedWriter removes the mark of a refusal, which a handler may have relayed from another member. It has
// the optional methods that frameworks look for without unwrapping it.
type admittedWriter struct{ http.ResponseWriter }

func (w admittedWriter) WriteHeader(status int) {
	w.Header().Del(misdirectedHeader)
	w.ResponseWriter.WriteHeader(status)
}

func (w admittedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
func (w admittedWriter) Flush()                      { _ = w.FlushError() }
func (w admittedWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}
func (w admittedWriter) ReadFrom(r io.Reader) (int64, error) { return io.Copy(w.ResponseWriter, r) }

func (w admittedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w admittedWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// isNotOwner reports whether the client should retry at another member. That includes the errors of an empty
// ring, and of a registration that has ended.
func isNotOwner(err error) bool {
	return errors.Is(err, ErrMisdirected) || errors.Is(err, ErrNotFound) ||
		errors.Is(err, ErrClosed) || errors.Is(err, ErrDeleted)
}

// isRefused reports whether Middleware has refused a request, which therefore has had no effect.
func isRefused(response *http.Response) bool {
	return response.StatusCode == http.StatusMisdirectedRequest && response.Header.Get(misdirectedHeader) == "1"
}
