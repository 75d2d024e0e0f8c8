// SPDX-License-Identifier: MIT

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"regfast"
)

const (
	keysPath  = reservedPath + "/keys"
	statePath = reservedPath + "/state"

	maxListSize  = 64 << 20
	maxStateSize = 16 << 20 // of an entry in the exclusive handover
)

// hooks calls the endpoints that a server offers to its sidecar.
type hooks struct {
	addr      string
	transport http.RoundTripper // unlike a client, it follows no redirect
	timeout   time.Duration
	failures  atomic.Uint64
}

// escapeKey gives a text that the decoders for queries and for paths both understand.
func escapeKey(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "+", "%20") }

func stateOf(key string) string { return statePath + "?key=" + escapeKey(key) }

func (h *hooks) fail(method, target string, err error) error {
	h.failures.Add(1)
	return fmt.Errorf("%s %s at the server: %w", method, target, err)
}

// call returns up to limit bytes of a successful reply.
func (h *hooks) call(ctx context.Context, method, target string, body []byte, limit int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+h.addr+target, bytes.NewReader(body))
	if err != nil {
		return nil, h.fail(method, target, err)
	}
	if method == http.MethodPut {
		request.Header.Set("Content-Type", "application/octet-stream")
	}
	response, err := h.transport.RoundTrip(request)
	if err != nil {
		return nil, h.fail(method, target, err)
	}
	defer response.Body.Close()
	// Many servers answer every unknown path with 200, which must not count as a stored state.
	expected := http.StatusNoContent
	if method == http.MethodGet {
		expected = http.StatusOK
	}
	if response.StatusCode != expected {
		return nil, h.fail(method, target, fmt.Errorf("the status is %d, and must be %d", response.StatusCode, expected))
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, limit))
	if err != nil {
		return nil, h.fail(method, target, err)
	}
	return data, nil
}

// list returns the keys that the server has in memory.
func (h *hooks) list(ctx context.Context) (map[string]bool, error) {
	data, err := h.call(ctx, http.MethodGet, keysPath, nil, maxListSize)
	if err != nil {
		return nil, err
	}
	var listed []*string
	if json.Unmarshal(data, &listed) != nil || listed == nil || slices.Contains(listed, nil) {
		return nil, h.fail(http.MethodGet, keysPath, fmt.Errorf("the reply %.40q is not a JSON array of strings within %d bytes", data, maxListSize))
	}
	keys := make(map[string]bool, len(listed))
	for _, key := range listed {
		keys[*key] = true
	}
	return keys, nil
}

// eachListed visits those of the keys that the server has, up to the first error.
func (h *hooks) eachListed(keys regfast.Keys, visit func(key string) error) error {
	listed, err := h.list(context.Background())
	if err != nil {
		return err
	}
	for key := range listed {
		if !keys.Includes(key) {
			continue
		}
		if err := visit(key); err != nil {
			return err
		}
	}
	return nil
}

func (h *hooks) pack(keys regfast.Keys, add func(key string, value []byte) error) error {
	return h.eachListed(keys, func(key string) error {
		// With one byte too many, add leaves the key at this member, and reports it.
		state, err := h.call(context.Background(), http.MethodGet, stateOf(key), nil, maxStateSize+1)
		if err != nil {
			return err
		}
		return add(key, state)
	})
}

func (h *hooks) install(key string, state []byte) error {
	_, err := h.call(context.Background(), http.MethodPut, stateOf(key), state, 0)
	return err
}

func (h *hooks) drop(keys regfast.Keys) {
	err := h.eachListed(keys, func(key string) error {
		_, err := h.call(context.Background(), http.MethodDelete, stateOf(key), nil, 0)
		return err
	})
	if err != nil {
		panic(err) // Drop has no result; after a panic, the library lets the keys wait and calls it again
	}
}
