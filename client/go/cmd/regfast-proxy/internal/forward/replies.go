// SPDX-License-Identifier: MIT

package forward

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"syscall"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/telemetry"
)

// MisdirectedHeader marks the refusal of a request that has had no effect.
const MisdirectedHeader = "Regfast-Misdirected"

// ErrOwnerRefuses says that a member keeps refusing a request, although no key is moving.
var ErrOwnerRefuses = errors.New("the key's owner keeps refusing it (see the router's log)")

// Reply sends an error. The text must name no address, because a visitor reads it. The reply has a length,
// so that it can be complete before its handler returns.
func Reply(w http.ResponseWriter, status int, text string) {
	body := "regfast-proxy: " + text + "\n"
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Length", strconv.Itoa(len(body)))
	header.Set("Content-Type", "text/plain; charset=utf-8")
	header.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
}

// ReplyRetry tells the visitor that the request was not executed, for a reason that will pass.
func ReplyRetry(w http.ResponseWriter, reason string) {
	w.Header().Set("Retry-After", "1")
	Reply(w, http.StatusServiceUnavailable, reason+", and the request was not executed; retry")
}

// Refuse tells a router that it can safely repeat the request at the key's owner.
func Refuse(w http.ResponseWriter) {
	w.Header().Set(MisdirectedHeader, "1")
	Reply(w, http.StatusMisdirectedRequest, "this member does not hold the key; retry at its owner")
}

// RefuseName is like Refuse, for a request that is meant for another member.
func RefuseName(w http.ResponseWriter) {
	w.Header().Set(MisdirectedHeader, "1")
	Reply(w, http.StatusMisdirectedRequest, "the header "+regfast.MemberHeader+" names another member, which may have had this address")
}

func replyToError(w http.ResponseWriter, r *http.Request, err error) {
	switch {
	case errors.Is(context.Cause(r.Context()), regfast.ErrKeyMoved) || errors.Is(err, regfast.ErrKeyMoved):
		Reply(w, http.StatusServiceUnavailable, "the key has moved during the request, which may have had effects")
		return
	case r.Context().Err() != nil:
		Reply(w, http.StatusRequestTimeout, "the client has stalled, or has closed its connection")
		return
	case errors.Is(err, ErrOwnerRefuses):
		ReplyRetry(w, err.Error())
		return
	case IsLocalShortage(err):
		telemetry.WarnAtOnset("requests get 503, because no local port or descriptor is free; lower -max-connections", "error", err)
		w.Header().Set("Connection", "close")
		ReplyRetry(w, "the proxy cannot open another connection")
		return
	}
	telemetry.WarnRarely("a request has failed", "error", err)
	switch {
	case errors.Is(err, regfast.ErrMisdirected):
		ReplyRetry(w, "the key is moving")
	case errors.Is(err, regfast.ErrNotFound) || errors.Is(err, regfast.ErrUnavailable) || IsRegistryRefusal(err):
		Reply(w, http.StatusServiceUnavailable, "no server is known; retry")
	case os.IsTimeout(err):
		Reply(w, http.StatusGatewayTimeout, "the server has not replied in time")
	default:
		Reply(w, http.StatusBadGateway, "the connection to the server has failed")
	}
}

// IsLocalShortage reports whether this host lacks a port or a descriptor, which says nothing about the peer.
func IsLocalShortage(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// IsRegistryRefusal reports whether the registries will not accept this process until its configuration changes.
func IsRegistryRefusal(err error) bool {
	return errors.Is(err, regfast.ErrUnauthenticated) || errors.Is(err, regfast.ErrDenied) ||
		errors.Is(err, regfast.ErrTLS) || errors.Is(err, regfast.ErrInvalid)
}
