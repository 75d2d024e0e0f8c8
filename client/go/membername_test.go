// SPDX-License-Identifier: MIT

package regfast_test

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"regfast"
	. "regfast/internal/registrytest"
)

func TestMemberNameAgreesWithTheVectors(t *testing.T) {
	for line := range strings.Lines(string(Must(os.ReadFile(Path("tests/vectors/member-names/names.tsv"))))) {
		fields := strings.Fields(line)
		group, id := Must(hex.DecodeString(fields[0])), Must(hex.DecodeString(fields[1]))
		if got := regfast.MemberName(string(group), string(id)); got != fields[2] {
			t.Errorf("got %q, want %q", got, fields[2])
		}
	}
}

func TestMiddlewareChecksTheName(t *testing.T) {
	ctx, cluster := begin(t), Start(t, 1)
	member := join(ctx, cluster.Client(), service("named"))
	AwaitRing(t, Must(member.Watch()), "named")
	second := service("named")
	second.Group = "second"
	other := join(ctx, cluster.Client(), second)
	handler := regfast.Middleware(member, keyOf, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "served ", r.Header[regfast.MemberHeader])
	}))
	check := func(want, key string, names ...string) {
		t.Helper()
		request, reply := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
		header := http.Header{"Key": {key}, regfast.MemberHeader: names}
		request.Header = header
		handler.ServeHTTP(reply, request)
		if len(header) != 2 {
			t.Error("the middleware has changed the caller's map")
		}
		wantPrefix(t, fmt.Sprint(reply.Code, reply.Header()["Regfast-Misdirected"], reply.Body), want)
	}
	const served, refused = "200 [] served []", "421 [1] regfast: misdirected"
	for _, key := range []string{"", "key"} {
		check(served, key)
		check(served, key, "")
		check(served, key, "web/named")
		check(served, key, "second/named")
		check(served, key, "billing/named", "web/named")
		check(refused, key, "web/named", "billing/named")
		check(refused, key, "web/dead")
	}
	Check(other.Close())
	check(refused, "", "second/named")
	Check(member.Close())
	check(served, "", "web/named")
}
