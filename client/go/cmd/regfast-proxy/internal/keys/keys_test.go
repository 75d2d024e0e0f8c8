// SPDX-License-Identifier: MIT

package keys

import (
	"net/http/httptest"
	"strings"
	"testing"
	"unsafe"

	"regfast/internal/registrytest"
)

func parse(text string) *Source {
	var source Source
	registrytest.Check(source.Set(text))
	return &source
}

func TestKeys(t *testing.T) {
	for _, c := range []struct{ source, target, headers, body, key, problem string }{
		{source: "query=room", target: "?x=1&room=a+b%2F%25..%C3%A4", key: "a b/%..ä"},
		{source: "query=room", target: "?rooms=a&room=", problem: "(query=room) is missing"},
		{source: "query=room", target: "?Room=a&room=a", problem: "another spelling"},
		{source: "query=room&missing=any", target: "?room[]=a", problem: "another spelling"},
		{source: "query=my_room&missing=any", target: "?my.room=a", problem: "another spelling"},
		{source: "query=filter[room]", target: "?filter[room]=a&filter[page]=1", key: "a"},
		{source: "query=room", target: "?room=a&fields=x;y", problem: "the query is invalid"},
		{source: "query=room", target: "?room=a%01", problem: "control character"},
		{source: "query=room&missing=any"},
		{source: "query=room&missing=any", target: "?room=a&r%6Fom=b", problem: "more than once"},
		{source: "query=room", target: "?room=a&x=1;room=b", problem: "semicolon"},
		{source: "query=room", target: "?room=%zz", problem: "invalid"},
		{source: "query=room", target: "?room=%FF", problem: "not UTF-8"},
		{source: "query=room", target: "?room=" + strings.Repeat("a", 1024), key: strings.Repeat("a", 1024)},
		{source: "query=room", target: "?room=" + strings.Repeat("a", 1025), problem: "too long: it has 1025 bytes"},
		{source: "header=regfast-key", headers: "Regfast-Key: a%20b", key: "a%20b"},
		{source: "header=X-Room", headers: "X-Room: a\nX-Room: b", problem: "more than once"},
		{source: "cookie=room", headers: "Cookie: myroom=x\nCookie: y=1; room=\"ä%20\"", key: "ä%20"},
		{source: "cookie=room", headers: "Cookie: room=a; room=a", problem: "more than once"},
		{source: "cookie=room", headers: "Cookie: room; room=a", problem: "more than once"},
		{source: "cookie=room&missing=any", headers: "Cookie: Room=a", problem: "another spelling"},
		{source: "header=X-Room", headers: "X-Room: a\nX_Room: a", problem: "another spelling"},
		{source: "header=x_room", headers: "X_Room: a", key: "a"},
		{source: "url", target: "a//%2f?x=1;y=%", key: "/a//%2f?x=1;y=%"},
		{source: "url", target: strings.Repeat("a", 1024), key: digest([]byte("/" + strings.Repeat("a", 1024)))},
		{source: "segment=2", target: "rooms/a%3Bb+c/x%2Fy;z", key: "a;b+c"},
		{source: "segment=2", target: "rooms/a%2Fb", problem: "encoded slash"},
		{source: "segment=2", target: "my%2frooms/a", problem: "encoded slash"},
		{source: "segment=2&missing=any", target: "rooms%2Fa", problem: "encoded slash"},
		{source: "segment=2", target: "rooms/a;b", problem: "semicolon"},
		{source: "segment=2", target: "rooms;b/a", problem: "semicolon"},
		{source: "segment=2", target: "/a", problem: "empty segment"},
		{source: "segment=2&missing=any", target: "rooms//a", problem: "empty segment"},
		{source: "segment=2&missing=any", target: "rooms/"},
		{source: "segment=2", target: "rooms/a//b", key: "a"},
		{source: "segment=2", target: "rooms", problem: "missing"},
		{source: "segment=2", target: "rooms/a/%2e%2e/b", problem: `".."`},
		{source: "json=room", body: `{"x": {"room": "b"}, "room": "\u00e4"}`, key: "ä"},
		{source: "json=params.id", body: `{"params": {"id": 9007199254740993}}`, key: "9007199254740993"},
		{source: "json=room", body: `{"room": "a", "ROOM": "b"}`, problem: "more than once"},
		{source: "json=room", body: `{"room": 1.0}`, problem: "a string or an integer"},
		{source: "json=room", body: `{"room": "a"} {}`, problem: "not JSON"},
		{source: "json=room&missing=any", body: ` [{"room": "a"}]`, problem: "not an array"},
		{source: "json=room&missing=any", body: `{"Room": "a"}`, problem: "another spelling"},
		{source: "json=a.b&missing=any", body: `{"a": 1}`},
		{source: "json=room", problem: "missing"},
	} {
		request := httptest.NewRequest("POST", "/"+c.target, nil)
		for line := range strings.SplitSeq(c.headers, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			request.Header.Add(name, value)
		}
		key, err := parse(c.source).Find(request, []byte(c.body))
		if key != c.key || (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%+v: got %q, %v", c, key, err)
		}
	}
}

func TestAllSpellingsOfAHostHaveOneKey(t *testing.T) {
	for _, host := range []string{"a.example", "A.Example:8443", "a.example."} {
		key, err := parse("header=host").Find(httptest.NewRequest("GET", "http://"+host+"/", nil), nil)
		if key != "a.example" {
			t.Errorf("%s: got %q, %v", host, key, err)
		}
	}
}

func TestOnlyAPreflightNeedsNoKey(t *testing.T) {
	for method, isAccepted := range map[string]bool{"OPTIONS": true, "POST": false} {
		request := httptest.NewRequest(method, "/", nil)
		request.Header.Set("Access-Control-Request-Method", "POST")
		if _, err := parse("header=X-Room").Find(request, nil); (err == nil) != isAccepted {
			t.Errorf("%s: %v", method, err)
		}
	}
}

func TestAKeySharesNoMemoryWithItsRequest(t *testing.T) {
	request := httptest.NewRequest("GET", "/?room=name", nil)
	key := registrytest.Must(parse("query=room").Find(request, nil))
	if unsafe.StringData(key) == unsafe.StringData(strings.TrimPrefix(request.URL.RawQuery, "room=")) {
		t.Error("the key is a part of the request line")
	}
}

func TestAllTurnsOfAChatHaveOneKey(t *testing.T) {
	const system = `{"role": "system", "content": "Be brief."}, `
	const user = `{"role": "user", "content": "Hi there"}`
	first := chatKey([]byte(`{"messages": [` + system + user + `]}`))
	for body, isSame := range map[string]bool{
		`{"tools": [{"messages": 1}], "messages": [` + system + user + `, {"role": "assistant", "content": null}]}`:    true,
		`{"messages": [` + system + user + `, {"role": "user", "content": "This one is trunc`:                          true,
		`{"input": [` + system + `{"content": [{"type": "text", "text": "Hi "}, {"text": "there"}], "role": "user"}]}`: true,
		`{"messages": [` + system + `{"role": "user", "content": [{"text": "Hi there"}, {"image_url": {"url": "data:`:  true,
		`{"messages": [` + system + `{"role": "user", "content": "Hello"}]}`:                                           false,
		`{"messages": [` + user + `]}`: false,
	} {
		if key := chatKey([]byte(body)); key == "" || (key == first) != isSame {
			t.Errorf("%s: got %q", body, key)
		}
	}
	for _, body := range []string{"", "--boundary", "[]", `{"input": "text"}`, `{"messages": [1]}`, `{"messages": [` + system + `{"role": "user", "con`} {
		if key := chatKey([]byte(body)); key != "" {
			t.Errorf("%s: got %q", body, key)
		}
	}
}

func TestOnlyTheFirstElementsOfABodyAreRead(t *testing.T) {
	for _, beginning := range []string{
		`{"messages": [` + strings.Repeat(`{"role": "system"}, `, maxElements) + `{"role": "user", "content": [`,
		`{"messages": [{"role": "user", "content": [` + strings.Repeat(`{"text": "word"}, `, maxElements),
	} {
		first := chatKey([]byte(beginning + `{"text": "a"}]}]}`))
		if second := chatKey([]byte(beginning + `{"text": "b"}]}]}`)); first == "" || first != second {
			t.Errorf("%.60s: got %q and %q", beginning, first, second)
		}
	}
	wide := `{` + strings.Repeat(`"x": 1, `, maxElements) + `"room": "a"}`
	if _, err := jsonKey([]byte(wide), "room"); err != errTooManyElements {
		t.Errorf("too many fields: %v", err)
	}
	if key, err := jsonKey([]byte(`{"data": `+wide+`, "room": "b"}`), "room"); key != "b" {
		t.Errorf("beside a large value: %q, %v", key, err)
	}
}
