// SPDX-License-Identifier: MIT

package regfasttest_test

import (
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/regfasttest"
)

func TestTheRegistryServesUntilItsTestEnds(t *testing.T) {
	t.Setenv("REGFAST_TEST_REGISTRY", Command("registry").Path)
	t.Setenv("REGFAST_LOG_LEVEL", "error")
	var connection net.Conn
	t.Run("user", func(t *testing.T) {
		registry := regfasttest.StartRegistry(t, "-workers", "2")
		connection = Must(net.Dial("tcp", registry.Addr))
		client := Must(regfast.NewClient(registry.Addr, nil))
		defer client.Close()
		Check(Must(client.Register(regfast.Service{Group: "web", ID: "a", Addr: "127.0.0.1:1"})).Wait(t.Context()))
	})
	defer connection.Close()
	fmt.Fprint(connection, "GET /readyz HTTP/1.0\r\n\r\n")
	if _, err := connection.Read(make([]byte, 1)); err == nil {
		t.Error("the registry still answers")
	}
}

// A failure records the message with which a test would end.
type failure struct {
	testing.TB
	message string
}

func (f *failure) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestAFailedStartIsExplained(t *testing.T) {
	for program, want := range map[string]string{"/missing": "set REGFAST_TEST_REGISTRY", Command("registry").Path: "has exited: registry: "} {
		t.Setenv("REGFAST_TEST_REGISTRY", program)
		f := &failure{TB: t}
		var test sync.WaitGroup
		test.Go(func() { regfasttest.StartRegistry(f, "-no-such-option") })
		if test.Wait(); !strings.Contains(f.message, want) {
			t.Errorf("got %q, want %q", f.message, want)
		}
	}
}
