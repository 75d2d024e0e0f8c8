// SPDX-License-Identifier: MIT

package forward

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// ForwardingHeaders are set in each request to the next hop.
var ForwardingHeaders = []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// Servers believe these headers because only a proxy should set them.
var reservedHeaderPrefixes = []string{"regfast-", "x-forwarded-", "forwarded", "x-real-ip", "x-original-url", "x-rewrite-url"}

// hopHeaders apply to only one connection.
var hopHeaders = []string{"Connection", "Expect", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}

var headerName = regexp.MustCompile(`^[\w-]+$`)

// A HeaderPolicy says which headers of a request reach the next hop.
type HeaderPolicy struct {
	TrustedProxies []netip.Prefix
	// TrustedHeaders has canonical names. Those headers are kept only if their sender is a trusted proxy.
	TrustedHeaders []string
	// KeyHeader is the canonical name of the header with the key, or "".
	KeyHeader string
	// HidesTrustedProxy leaves the address of a trusted sender out of X-Forwarded-For. A sidecar sets it,
	// so that its server sees one proxy.
	HidesTrustedProxy bool
}

// SetTrustedProxies parses networks with commas between them, or the word "none".
func (p *HeaderPolicy) SetTrustedProxies(list string) error {
	p.TrustedProxies = nil
	if list == "none" {
		return nil
	}
	for text := range strings.SplitSeq(list, ",") {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return errors.New("expected networks such as 10.0.0.0/8,192.0.2.7/32")
		}
		p.TrustedProxies = append(p.TrustedProxies, network)
	}
	return nil
}

// AddTrustedHeaders parses names with commas between them.
func (p *HeaderPolicy) AddTrustedHeaders(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		if !headerName.MatchString(name) {
			return errors.New("expected names such as X-Forwarded-Prefix,X-Real-IP")
		}
		name = http.CanonicalHeaderKey(name)
		if strings.HasPrefix(name, "Regfast") || slices.Contains(hopHeaders, name) {
			return fmt.Errorf("the proxy controls the header %s itself; leave it out", name)
		}
		p.TrustedHeaders = append(p.TrustedHeaders, name)
	}
	return nil
}

// withHyphens allows for servers that take an underscore and a hyphen in a header's name for the same.
func withHyphens(name string) string { return strings.ReplaceAll(name, "_", "-") }

// IsReservedHeader reports whether visitors must not set a header.
func IsReservedHeader(name string) bool {
	// The clients of our libraries name their key in this header.
	if strings.EqualFold(name, "Regfast-Key") {
		return false
	}
	name = withHyphens(name)
	return slices.ContainsFunc(reservedHeaderPrefixes, func(prefix string) bool {
		return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
	})
}

func (p *HeaderPolicy) mayVisitorSet(name string) bool {
	isSpellingOf := func(trusted string) bool { return strings.EqualFold(withHyphens(trusted), withHyphens(name)) }
	if name == "Expect" || IsReservedHeader(name) || slices.ContainsFunc(p.TrustedHeaders, isSpellingOf) {
		return false
	}
	// A server could take a name with other punctuation for one with hyphens.
	return name == p.KeyHeader || !strings.ContainsAny(name, "!#$%&'*+.^_`|~")
}

// Rewrite prepares a request for the next hop.
func (p *HeaderPolicy) Rewrite(r *httputil.ProxyRequest, scheme, host string) {
	r.Out.URL.Scheme = scheme
	r.Out.URL.Host = host
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	r.Out.Trailer = nil
	header := r.Out.Header
	for name := range header {
		if !p.mayVisitorSet(name) {
			delete(header, name)
		}
	}
	// With these headers, net/http would repeat a POST that may have been executed. It looks only for the canonical names.
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values := header[name]; values != nil {
			delete(header, name)
			header[strings.ToLower(name)] = values
		}
	}
	// Another protocol could carry requests that the proxy has not checked.
	isWebSocket := r.In.Method == http.MethodGet && strings.EqualFold(header.Get("Upgrade"), "websocket")
	if !isWebSocket {
		header.Del("Upgrade")
		header.Del("Connection")
	}
	r.SetXForwarded()
	if p.isTrusted(r.In.RemoteAddr) {
		p.keepTrustedHeaders(r)
	}
}

func (p *HeaderPolicy) keepTrustedHeaders(r *httputil.ProxyRequest) {
	sender := r.Out.Header["X-Forwarded-For"]
	for _, name := range slices.Concat(ForwardingHeaders, p.TrustedHeaders) {
		if values := r.In.Header[name]; values != nil {
			r.Out.Header[name] = values
		}
	}
	if !p.HidesTrustedProxy {
		addresses := slices.Concat(r.In.Header["X-Forwarded-For"], sender)
		r.Out.Header.Set("X-Forwarded-For", strings.Join(addresses, ", "))
	}
}

func (p *HeaderPolicy) isTrusted(remoteAddr string) bool {
	// After an error the address is the zero value, which no network contains.
	peer, _ := netip.ParseAddrPort(remoteAddr)
	return slices.ContainsFunc(p.TrustedProxies, func(network netip.Prefix) bool { return network.Contains(peer.Addr()) })
}
