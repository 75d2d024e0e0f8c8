// SPDX-License-Identifier: MIT

package regfast

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// A proxy of plain HTTP is asked for the Host header, which is the group, and so cannot find the owner.
// A tunnel, as for HTTPS or with SOCKS, leads to the member's address.
var errProxy = fmt.Errorf("%w: an HTTP proxy cannot reach the owner of a key", ErrInvalid)

func proxyError(addr, proxy string) error {
	return fmt.Errorf("%w: Transport.Base sends requests for %s to %s; add the members' addresses to NO_PROXY, "+
		"or use a Base without Proxy", errProxy, addr, proxy)
}

// routesByHost reports whether a proxy would route by the Host header, and so ignore the member's address.
func routesByHost(scheme string, proxy *url.URL) bool {
	return scheme == "http" && proxy != nil && !strings.HasPrefix(proxy.Scheme, "socks")
}

// isEnvironmentProxy reports whether peer is the proxy that $HTTP_PROXY selects for a member. It finds
// the proxy of a Base that wraps an [http.Transport].
func isEnvironmentProxy(scheme, addr, peer string) bool {
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: scheme, Host: addr}})
	return routesByHost(scheme, proxy) && proxy.Hostname() == (&url.URL{Host: peer}).Hostname()
}

// baseFor returns what sends a request to the member at addr. A group that is exempt from the proxy of
// Base passes that on to its members.
func (t *Transport) baseFor(request *http.Request, addr string) (http.RoundTripper, error) {
	base, ok := t.base().(*http.Transport)
	if !ok || base.Proxy == nil {
		return t.base(), nil
	}
	routed := request.Clone(request.Context())
	routed.URL.Host = addr
	proxy, err := base.Proxy(routed)
	if err != nil || proxy == nil {
		return base, err
	}
	if groupProxy, err := base.Proxy(request); err == nil && groupProxy == nil {
		return t.direct, nil
	}
	if routesByHost(request.URL.Scheme, proxy) {
		return nil, proxyError(addr, proxy.Host)
	}
	return base, nil
}
