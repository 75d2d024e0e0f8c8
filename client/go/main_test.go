// SPDX-License-Identifier: MIT

package regfast_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// registries has the registry of the examples, with the group "web".
var registries = NewIP() + ":19800"

// TestMain also checks that closed clients leave no goroutine behind.
func TestMain(m *testing.M) {
	if flag.Parse(); flag.Lookup("test.fuzz").Value.String() != "" {
		m.Run()
		return
	}
	os.Setenv("HTTP_PROXY", "http://proxy.test:3128") // net/http reads these only once
	os.Setenv("NO_PROXY", "web")
	registry := Command("registry", "-allow-leases", "-addr", registries, "-bind", NewIP()+":0")
	Check(registry.Start())
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	client := Must(regfast.NewClient(registries, nil))
	Must(client.Register(regfast.Service{Group: "web", ID: "web-1", Addr: "10.0.0.1:80", TTL: time.Hour}))
	watch := Must(client.Watch("web"))
	for s := (*regfast.Snapshot)(nil); s == nil || len(s.Members) == 0; {
		s = Must(watch.Next(ctx, s))
	}
	m.Run()
	client.Close()
	registry.Process.Kill()
	registry.Wait()

	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		var stacks strings.Builder
		pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		if !strings.Contains(stacks.String(), "\tregfast.") {
			return
		} else if time.Now().After(deadline) {
			log.Fatal("goroutines are left:\n", &stacks)
		}
	}
}

// begin makes a test parallel, and returns a context that limits its waits.
func begin(t *testing.T) context.Context {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*Timeout)
	t.Cleanup(cancel)
	return ctx
}

// service returns a member of "web" whose address refuses connections.
func service(id string) regfast.Service {
	return regfast.Service{Group: "web", ID: id, Addr: NewIP() + ":1", DrainDelay: time.Millisecond}
}

func join(ctx context.Context, c *regfast.Client, s regfast.Service) *regfast.Registration {
	r := Must(c.Register(s))
	Check(r.Wait(ctx))
	return r
}

func keys(count int) []string {
	keys := []string{"", "\x00\xff", strings.Repeat("k", regfast.MaxKeySize)}
	for len(keys) < count {
		keys = append(keys, fmt.Sprint("key-", len(keys)))
	}
	return keys
}

func errOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

func awaitError(t *testing.T, get func() error, want error) {
	t.Helper()
	Until(t, fmt.Sprint("the error is ", want), func() bool { return errors.Is(get(), want) })
}

func copyFile(to, from string) { Check(os.WriteFile(to, Must(os.ReadFile(from)), 0o600)) }
