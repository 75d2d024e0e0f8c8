// SPDX-License-Identifier: MIT

package main

import (
	"net/http/httptest"
	"strings"
	"testing"

	"regfast/internal/registrytest"
)

func TestKeys(t *testing.T) {
	for _, c := range []struct{ source, target, headers, body, key, problem string }{
		{source: "query=room", target: "?x=1&room=a+b%2F%25..%C3%A4", key: "a b/%..ä"},
		{source: "query=room", target: "?Room=a&room=", problem: "(query=room) is missing"},
		{source: "query=room&missing=any"},
		{source: "query=room&missing=any", target: "?room=a&r%6Fom=b", problem: "more than once"},
		{source: "query=room", target: "?room=a&x=1;room=b", problem: "semicolon"},
		{source: "query=room", target: "?room=%zz", problem: "invalid"},
		{source: "query=room", target: "?room=%FF", problem: "not UTF-8"},
		{source: "query=room", target: "?room=" + strings.Repeat("a", 1024), key: strings.Repeat("a", 1024)},
		{source: "query=room", target: "?room=" + strings.Repeat("a", 1025), problem: "too long: it has 1025 bytes"},
		{source: "header=regfast-key", headers: "Regfast-Key: a%20b", key: "a%20b"},
		{source: "header=X-Room", headers: "X-Room: a\nX-Room: b", problem: "more than once"},
		{source: "cookie=room", headers: "Cookie: myroom=x\nCookie: y=1; room=\"ä%20\"; room=b", key: "ä%20"},
		{source: "segment=2", target: "rooms/a%2Fb+c/x", key: "a/b+c"},
		{source: "segment=2", target: "/a", key: "a"},
		{source: "segment=2", target: "rooms", problem: "missing"},
		{source: "segment=2", target: "rooms/a/%2e%2e/b", problem: `".."`},
		{source: "json=room", body: `{"x": {"room": "b"}, "room": "\u00e4"}`, key: "ä"},
		{source: "json=params.id", body: `{"params": {"id": 9007199254740993}}`, key: "9007199254740993"},
		{source: "json=room", body: `{"room": "a", "ROOM": "b"}`, problem: "more than once"},
		{source: "json=room", body: `{"room": 1.0}`, problem: "a string or an integer"},
		{source: "json=room", body: `{"room": "a"} {}`, problem: "not JSON"},
		{source: "json=room", body: `["room", "a"]`, problem: "missing"},
		{source: "json=room", problem: "missing"},
	} {
		var source keySource
		registrytest.Check(source.set(c.source))
		request := httptest.NewRequest("POST", "/"+c.target, nil)
		for line := range strings.SplitSeq(c.headers, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			request.Header.Add(name, value)
		}
		key, err := source.find(request, []byte(c.body))
		if key != c.key || (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%+v: got %q, %v", c, key, err)
		}
	}
}
