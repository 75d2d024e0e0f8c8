// SPDX-License-Identifier: MIT

// Package keys finds the key of a request.
//
// It follows the rules of the registry's /v1/route, so that a sidecar also works behind other proxies. It refuses
// a request in which the server might find another key.
package keys

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"regfast"
)

// MaxSize lets a percent-encoded key fit into the request line and the headers of common servers.
const MaxSize = 1024

// A Kind is the part of a request that has the key.
type Kind string

// The sources URL and Chat have no name.
const (
	Query   Kind = "query"
	Header  Kind = "header"
	Cookie  Kind = "cookie"
	Segment Kind = "segment"
	JSON    Kind = "json"
	URL     Kind = "url"
	Chat    Kind = "chat"
)

var (
	errRepeated      = errors.New("it is given more than once")
	errOtherSpelling = errors.New("its name appears in another spelling")
	errInvalidQuery  = errors.New("the query is invalid; write a semicolon as %3B, and a percent sign as %25")
)

// A Source is the value of the option -key.
type Source struct {
	Kind Kind
	Name string
	// IsOptional lets any member serve a request without a key.
	IsOptional bool

	segment int
}

// Set parses a text such as "query=room&missing=any".
func (s *Source) Set(text string) error {
	text, isOptional := strings.CutSuffix(text, "&missing=any")
	kind, name, hasName := strings.Cut(text, "=")
	*s = Source{Kind: Kind(kind), Name: name, IsOptional: isOptional}
	switch s.Kind {
	case Segment:
		s.segment, _ = strconv.Atoi(name)
		if s.segment < 1 {
			return errors.New("expected the number of a segment, from 1")
		}
		return nil
	case Query, Header, Cookie, JSON:
		if name != "" && !strings.Contains(name, "&") {
			return nil
		}
	case URL, Chat:
		if !hasName {
			return nil
		}
	}
	return errors.New("expected query=NAME, header=NAME, cookie=NAME, segment=N, json=FIELD, url or chat")
}

func (s *Source) String() string { return strings.TrimSuffix(string(s.Kind)+"="+s.Name, "=") }

// MayBeIn reports whether the key may be in a body with this beginning.
func (s *Source) MayBeIn(beginning []byte) bool {
	if s.Kind != Chat {
		return s.Kind == JSON
	}
	beginning = bytes.TrimSpace(beginning)
	return len(beginning) == 0 || beginning[0] == '{'
}

// Find returns "" if any member may serve the request. For Chat, body may be only the beginning of the
// request's body. The errors are meant for the visitor.
func (s *Source) Find(r *http.Request, body []byte) (string, error) {
	if s.Kind == URL {
		return urlKey(r), nil
	}
	key, err := s.extract(r, body)
	switch {
	case err == errInvalidQuery:
		return "", err
	case err != nil:
		return "", fmt.Errorf("the key (%v) is invalid: %w", s, err)
	case key == "" && !s.IsOptional && !isPreflight(r):
		return "", fmt.Errorf("the key (%v) is missing", s)
	case len(key) > MaxSize:
		return "", fmt.Errorf("the key (%v) is too long: it has %d bytes, and %d are allowed", s, len(key), MaxSize)
	case !utf8.ValidString(key):
		// The server could not list such a key in JSON.
		return "", fmt.Errorf("the key (%v) is not UTF-8", s)
	case strings.ContainsFunc(key, unicode.IsControl):
		return "", fmt.Errorf("the key (%v) has a control character", s)
	}
	// A sidecar keeps the key after the request, and a substring would keep the whole request line in memory.
	return strings.Clone(key), nil
}

// Of returns the key that has been found for a request, or "" if any member may serve it.
func Of(r *http.Request) string {
	key, _ := regfast.KeyFromContext(r.Context())
	return key
}

// isPreflight recognizes a browser's CORS preflight, which has no cookies, custom headers or body.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != ""
}

func (s *Source) extract(r *http.Request, body []byte) (string, error) {
	switch s.Kind {
	case Query:
		values, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return "", errInvalidQuery
		}
		return onlyValue(values, s.Name)
	case Header:
		if strings.EqualFold(s.Name, "Host") {
			return hostName(r), nil
		}
		return onlyValue(r.Header, http.CanonicalHeaderKey(s.Name))
	case Cookie:
		return onlyValue(cookiesLike(r.Header, s.Name), s.Name)
	case Segment:
		return pathSegment(r.URL, s.segment)
	case Chat:
		return chatKey(body), nil
	}
	return jsonKey(body, s.Name)
}

func onlyValue(values map[string][]string, name string) (string, error) {
	for other := range values {
		if other != name && mayBeTakenFor(other, name) {
			return "", errOtherSpelling
		}
	}
	if len(values[name]) > 1 {
		return "", errRepeated
	}
	return strings.Join(values[name], ""), nil
}

// mayBeTakenFor allows for servers that ignore case, replace punctuation, or read brackets as an index.
func mayBeTakenFor(other, name string) bool {
	other = strings.TrimLeft(other, " ")
	hasIndex := len(other) > len(name) && other[len(name)] == '['
	if len(other) != len(name) && !hasIndex {
		return false
	}
	for i := range len(name) {
		if fold(other[i]) != fold(name[i]) {
			return false
		}
	}
	return true
}

func fold(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c - 'A' + 'a'
	case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
		return c
	}
	return '_'
}

// hostName gives all spellings of a host the same key, because a server takes them for the same tenant.
func hostName(r *http.Request) string {
	name := (&url.URL{Host: r.Host}).Hostname()
	return strings.ToLower(strings.TrimRight(name, "."))
}

// cookiesLike returns the cookies that may be taken for the named one. Request.Cookies would skip some values,
// such as those outside ASCII.
func cookiesLike(header http.Header, name string) map[string][]string {
	cookies := map[string][]string{}
	for pair := range strings.SplitSeq(strings.Join(header["Cookie"], ";"), ";") {
		found, value, _ := strings.Cut(pair, "=")
		found = strings.Trim(found, " \t")
		if !mayBeTakenFor(found, name) {
			continue
		}
		value = strings.Trim(value, " \t")
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		cookies[found] = append(cookies[found], value)
	}
	return cookies
}

func pathSegment(u *url.URL, number int) (string, error) {
	key := ""
	// A server that merges slashes finds a later segment in the key's place.
	isShifted := false
	for i, escaped := range strings.Split(u.EscapedPath(), "/") {
		// The result of EscapedPath is always valid.
		segment, _ := url.PathUnescape(escaped)
		switch {
		case segment == "." || segment == "..":
			return "", fmt.Errorf("the path has the segment %q", segment)
		case i <= number && strings.Contains(segment, "/"):
			// Some servers decode a path before they split it.
			return "", errors.New("the path has an encoded slash in it or before it; send such a key in the query")
		case i <= number && strings.Contains(escaped, ";"):
			// Some servers take the rest of the segment for parameters.
			return "", errors.New("the path has a semicolon in it or before it; write that as %3B")
		case segment == "" && 0 < i && i <= number:
			isShifted = true
		case segment != "" && i >= number && isShifted:
			return "", errors.New("the path has an empty segment before it")
		case i == number:
			key = segment
		}
	}
	return key, nil
}
