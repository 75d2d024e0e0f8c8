// SPDX-License-Identifier: MIT

// The member program of docs/internals/conformance.md.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"regfast"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

var decodeDelay = must(time.ParseDuration(cmp.Or(os.Getenv("DECODE_DELAY"), "0")))

func encode(count int) ([]byte, error) { return []byte(strconv.Itoa(count)), nil }

func decode(digits []byte) (int, error) {
	time.Sleep(decodeDelay)
	return strconv.Atoi(string(digits))
}

func increment(count int, _ bool) (int, error) { return count + 1, nil }

func ignoreLoss(regfast.Keys, string) {}

type member struct {
	client       *regfast.Client
	counts       *regfast.Map[int]
	registration *regfast.Registration
	server       *http.Server
}

func (m *member) join(id, addr, limit, secret, secondSecret, parts string) error {
	exclusive := &regfast.Exclusive{Secret: secret, SecondSecret: secondSecret}
	if strings.Contains(parts, "map") {
		exclusive.Map = m.counts
	}
	if strings.Contains(parts, "reset") {
		exclusive.Reset = ignoreLoss
	}
	if strings.Contains(parts, "conflict") {
		exclusive.Conflict = ignoreLoss
	}
	listener := must(net.Listen("tcp", addr))
	registration, err := m.client.Register(regfast.Service{
		Group: os.Args[2], ID: id, Addr: addr, Exclusive: exclusive,
		HandoverTimeout: must(time.ParseDuration(limit + "s")), DrainDelay: 100 * time.Millisecond,
	})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	m.registration = registration
	noKey := func(*http.Request) string { return "" }
	m.server = &http.Server{Handler: regfast.Middleware(registration, noKey, http.NotFoundHandler())}
	go m.server.Serve(listener)
	return nil
}

func (m *member) add(ctx context.Context, keys int) error {
	for key := range keys {
		if _, err := m.counts.Update(ctx, strconv.Itoa(key), increment); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) sum(ctx context.Context, keys int) (string, error) {
	total := 0
	for key := range keys {
		count, _, err := m.counts.Get(ctx, strconv.Itoa(key))
		if err != nil {
			return "", err
		}
		total += count
	}
	return strconv.Itoa(total), nil
}

func (m *member) run(ctx context.Context, command string, args []string) (reply string, err error) {
	switch command {
	case "join":
		err = m.join(args[0], args[1], args[2], args[3], args[4], args[5])
	case "ready":
		err = m.registration.Ready()
	case "add":
		err = m.add(ctx, must(strconv.Atoi(args[0])))
	case "sum":
		reply, err = m.sum(ctx, must(strconv.Atoi(args[0])))
	case "size":
		reply = strconv.Itoa(m.counts.Len())
	case "nest":
		_, err = m.counts.Update(ctx, "0", func(int, bool) (int, error) { return m.counts.Update(ctx, "0", increment) })
	case "hold":
		_, err = m.registration.Acquire(ctx, "0")
	case "stop-server":
		err = m.server.Close()
	case "leave":
		err = m.registration.Shutdown(ctx)
	case "leave-now":
		err = m.registration.Close()
	case "close-client":
		err = m.client.Close()
	default:
		err = fmt.Errorf("unknown command %q", command)
	}
	return reply, err
}

func nameOf(err error) string {
	switch {
	case errors.Is(err, regfast.ErrStateLost):
		return "state_lost"
	case errors.Is(err, regfast.ErrInvalid):
		return "invalid"
	case errors.Is(err, regfast.ErrClosed):
		return "closed"
	case errors.Is(err, context.DeadlineExceeded):
		return "unavailable"
	}
	return strconv.Quote(err.Error())
}

func main() {
	m := member{client: must(regfast.NewClient(os.Args[1], nil)), counts: regfast.NewMap(encode, decode)}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		reply, err := m.run(context.Background(), words[0], words[1:])
		if err != nil {
			reply = "error " + nameOf(err)
		}
		fmt.Println(reply)
	}
}
