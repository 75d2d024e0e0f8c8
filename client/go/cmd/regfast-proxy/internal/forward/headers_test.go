// SPDX-License-Identifier: MIT

package forward

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"reflect"
	"strings"
	"testing"

	rt "regfast/internal/registrytest"
)

func TestOnlyTrustedProxiesSetForwardingHeaders(t *testing.T) {
	// The requests of httptest come from this network.
	const sender = "192.0.2.0/24"
	for _, c := range []struct {
		isSidecar                     bool
		trusted, client, host, scheme string
	}{
		{false, "none", "192.0.2.1", "example.com", "http"},
		{true, "10.0.0.0/8", "192.0.2.1", "example.com", "http"},
		{false, sender, "given, 192.0.2.1", "given", "given"},
		{true, sender, "given", "given", "given"},
	} {
		policy := HeaderPolicy{HidesTrustedProxy: c.isSidecar, KeyHeader: "My_room"}
		rt.Check(policy.SetTrustedProxies(c.trusted))
		rt.Check(policy.AddTrustedHeaders("x-forwarded-prefix,X-User,X_Theme"))
		in := httptest.NewRequest("GET", "/", nil)
		for name := range strings.FieldsSeq("X-Forwarded-For X-Forwarded-Host X-Forwarded-Proto X_Forwarded_For X-Forwarded-Uri " +
			"Forwarded X-Real-IP X-Original-URL Regfast-Proxy-Key Regfast_Proxy_Key Regfast-Misdirected Upgrade Cookie " +
			"X-Forwarded-Prefix X-User X_User X_Theme X-Theme My.Color My_Room") {
			in.Header.Set(name, "given")
		}
		out := in.Clone(t.Context())
		policy.Rewrite(&httputil.ProxyRequest{In: in, Out: out}, "http", "next")
		expected := http.Header{
			"Cookie": {"given"}, "My_room": {"given"},
			"X-Forwarded-For": {c.client}, "X-Forwarded-Host": {c.host}, "X-Forwarded-Proto": {c.scheme},
		}
		if c.trusted == sender {
			expected.Set("X-Forwarded-Prefix", "given")
			expected.Set("X-User", "given")
			expected.Set("X_Theme", "given")
		}
		if !reflect.DeepEqual(out.Header, expected) {
			t.Errorf("%+v: %v", c, out.Header)
		}
	}
}
