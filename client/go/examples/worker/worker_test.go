// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"regfast/regfasttest"
)

func get(t *testing.T, url string) (status int, body string) {
	response, err := (&http.Client{Timeout: time.Minute}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// await repeats a request that is not served yet, and returns the body of the response.
func await(t *testing.T, url string) string {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if status, body := get(t, url); status == http.StatusOK {
			return body
		}
	}
	t.Fatal("timed out waiting until", url, "is served")
	return ""
}

// startWorker returns when the worker is ready. stop returns when it has left.
func startWorker(t *testing.T, id, registry string) (url string, stop func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stopping, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := serve(stopping, newCounts(id), listener, registry); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	url = "http://" + listener.Addr().String()
	await(t, url+"/ready")
	return url, func() {
		cancel()
		serving.Wait()
	}
}

func countAll(t *testing.T, url, want string) {
	for number := range 20 {
		if got := await(t, fmt.Sprint(url, "/key-", number)); got != want {
			t.Errorf("key-%d: got %q, want %q", number, got, want)
		}
	}
}

func TestCountsMoveToAnotherWorker(t *testing.T) {
	t.Setenv("HANDOVER_SECRET", "only-for-this-test")
	registry := regfasttest.StartRegistry(t)
	first, stopFirst := startWorker(t, "w1", registry.Addr)
	countAll(t, first, "w1 1\n")
	second, _ := startWorker(t, "w2", registry.Addr)
	stopFirst()
	countAll(t, second, "w2 2\n")
}
