// SPDX-License-Identifier: MIT

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxKeySize lets a percent-encoded key fit into the request line and the headers of common servers.
const maxKeySize = 1024

var errRepeated = errors.New("it is given more than once")

// A keySource finds the key of a request by the rules of the registry's /v1/route, so that a sidecar also works
// behind other proxies. It refuses a request in which the server might find another key.
type keySource struct {
	kind, name string
	segment    int
	isOptional bool
}

func (s *keySource) set(text string) error {
	text, s.isOptional = strings.CutSuffix(text, "&missing=any")
	s.kind, s.name, _ = strings.Cut(text, "=")
	if !slices.Contains([]string{"query", "header", "cookie", "segment", "json"}, s.kind) || s.name == "" || strings.Contains(s.name, "&") {
		return errors.New("expected query=NAME, header=NAME, cookie=NAME, segment=N or json=FIELD")
	}
	if s.kind == "header" && (isReservedHeader(s.name) || strings.EqualFold(s.name, "Host")) {
		return errors.New("this header is reserved; choose another one")
	}
	s.segment, _ = strconv.Atoi(s.name)
	if s.kind == "segment" && s.segment < 1 {
		return errors.New("expected the number of a segment, from 1")
	}
	return nil
}

func (s *keySource) String() string { return s.kind + "=" + s.name }

// find returns "" only if the key is optional. Its errors are meant for the visitor.
func (s *keySource) find(r *http.Request, body []byte) (string, error) {
	key, err := s.extract(r, body)
	switch {
	case err != nil:
		return "", fmt.Errorf("the key (%v) is invalid: %w", s, err)
	case key == "" && !s.isOptional:
		return "", fmt.Errorf("the key (%v) is missing", s)
	case len(key) > maxKeySize:
		return "", fmt.Errorf("the key (%v) is too long: it has %d bytes, and %d are allowed", s, len(key), maxKeySize)
	case !utf8.ValidString(key): // the server could not list it in JSON
		return "", fmt.Errorf("the key (%v) is not UTF-8", s)
	}
	return key, nil
}

func (s *keySource) extract(r *http.Request, body []byte) (string, error) {
	switch s.kind {
	case "query":
		values, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return "", err
		}
		return onlyValue(values[s.name])
	case "header":
		return onlyValue(r.Header.Values(s.name))
	case "cookie":
		return firstCookie(r.Header, s.name), nil
	case "segment":
		return pathSegment(r.URL, s.segment)
	}
	return jsonKey(body, s.name)
}

func onlyValue(values []string) (string, error) {
	if len(values) > 1 {
		return "", errRepeated
	}
	return strings.Join(values, ""), nil
}

// firstCookie also finds values that Request.Cookie skips, such as those outside ASCII.
func firstCookie(header http.Header, name string) string {
	for pair := range strings.SplitSeq(strings.Join(header["Cookie"], ";"), ";") {
		found, value, hasValue := strings.Cut(pair, "=")
		if !hasValue || strings.Trim(found, " \t") != name {
			continue
		}
		value = strings.Trim(value, " \t")
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			return value[1 : len(value)-1]
		}
		return value
	}
	return ""
}

func pathSegment(u *url.URL, number int) (key string, err error) {
	for i, escaped := range strings.Split(u.EscapedPath(), "/") {
		segment, _ := url.PathUnescape(escaped) // EscapedPath is always valid
		if segment == "." || segment == ".." {
			return "", fmt.Errorf("the path has the segment %q", segment)
		}
		if i == number {
			key = segment
		}
	}
	return key, nil
}

// jsonKey returns the string or integer at a path such as "params.room".
func jsonKey(value []byte, path string) (key string, err error) {
	if len(value) > 0 && !json.Valid(value) {
		return "", errors.New("the body is not JSON")
	}
	for name := range strings.SplitSeq(path, ".") {
		if value, err = jsonField(value, name); value == nil {
			return "", err
		}
	}
	if number, err := strconv.ParseInt(string(value), 10, 64); err == nil {
		return strconv.FormatInt(number, 10), nil
	}
	if json.Unmarshal(value, &key) != nil {
		return "", errors.New("expected a string or an integer")
	}
	return key, nil
}

// jsonField returns nil unless the value is an object with this field. Some parsers ignore the case of names,
// so another spelling counts as a repetition.
func jsonField(object []byte, name string) (found []byte, err error) {
	decoder := json.NewDecoder(bytes.NewReader(object))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return nil, nil
	}
	for matches := 0; decoder.More(); {
		token, _ := decoder.Token() // Decode reports an error
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
		field, _ := token.(string)
		if strings.EqualFold(field, name) {
			matches++
		}
		if matches > 1 {
			return nil, errRepeated
		}
		if field == name {
			found = value
		}
	}
	return found, nil
}
