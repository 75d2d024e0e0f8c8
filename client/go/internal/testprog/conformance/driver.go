// SPDX-License-Identifier: MIT

// The Go module in the conformance suite: see docs/internals/conformance.md.
package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"regfast"
)

var (
	ctx          = context.Background()
	group        = os.Args[2]
	client       *regfast.Client
	watch        *regfast.Watch
	tracker      *regfast.Tracker
	registration *regfast.Registration
	gaps         int
	service      regfast.Service
	stopServing  = func() {}

	refusals = map[error]string{regfast.ErrUnauthenticated: "unauthenticated", regfast.ErrDenied: "denied", regfast.ErrTLS: "tls"}
	failures = map[error]string{regfast.ErrNotFound: "not_found", regfast.ErrUnavailable: "unavailable", regfast.ErrInvalid: "invalid"}
	states   = map[error]string{nil: "joined", regfast.ErrStandby: "waiting", regfast.ErrLeaseLost: "lost",
		regfast.ErrDeleted: "left", regfast.ErrClosed: "left"}
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(word string) int            { return must(strconv.Atoi(word)) }
func seconds(word string) time.Duration { return time.Duration(number(word)) * time.Second }
func key(word string) string            { return string(must(hex.DecodeString(word))) }

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func nameOf(err error, names map[error]string, otherwise string) string {
	for kind, name := range names {
		if errors.Is(err, kind) {
			return name
		}
	}
	return otherwise
}

// sample lists the keys of the sample that are included, each after a space and the prefix.
func sample(prefix string, includes func(string) bool) (words string) {
	for b := range byte(100) {
		if includes(string([]byte{b})) {
			words += fmt.Sprintf(" %s%02x", prefix, b)
		}
	}
	return words
}

func lookup(isRemote bool, n int, key string) (reply string, err error) {
	owners := make([]regfast.Owner, 1)
	switch {
	case isRemote && n == 1:
		owners[0], err = client.Match(ctx, group, key)
	case isRemote:
		owners, err = client.Owners(ctx, group, key, n)
	case n == 1:
		owners[0], err = watch.Match(ctx, key)
	default:
		owners, err = watch.Owners(ctx, key, n)
	}
	if reply, err = describe(owners, err); err == nil && isRemote {
		reply = owners[0].State.String() + " " + reply
	}
	return reply, err
}

func describe(owners []regfast.Owner, err error) (string, error) {
	if err != nil {
		return "", err
	}
	reply := fmt.Sprint(owners[0].FencingToken)
	for _, owner := range owners {
		reply += " " + owner.ID + "=" + owner.Addr
	}
	return reply, nil
}

func describeChoice(choice regfast.Choice, err error) (string, error) {
	reply, err := describe([]regfast.Owner{choice.Owner}, err)
	return reply + choose(choice.IsOwner, " owner ", " copy ") + choice.Zone, err
}

func send(_ context.Context, t *regfast.Transfer) error {
	_, err := fmt.Fprintln(os.Stderr, "transfer", t.ID+sample("", t.Includes))
	return err
}

func serve(ctx context.Context, id string, rate int, words []string) {
	for start, count := time.Now(), 0; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		for ; float64(count) < time.Since(start).Seconds()*float64(rate); count++ {
			for _, word := range words {
				if o, _ := watch.Ownership(ctx, id, key(word)); o.Mine {
					registration.Served(key(word), 1)
				}
			}
		}
	}
}

func run(name string, args []string) (reply string, err error) {
	switch name {
	case "remote", "local":
		return lookup(name == "remote", number(args[0]), key(args[1]))
	case "choose":
		options := regfast.MatchOptions{Spread: args[1] != "0", Cost: number(args[1]), Zone: args[2]}
		if args[0] == "local" {
			return describeChoice(watch.MatchWith(ctx, key(args[3]), options))
		}
		return describeChoice(client.MatchWith(ctx, group, key(args[3]), options))
	case "across":
		if args[0] == "local" {
			return describe(watch.OwnersAcrossZones(ctx, key(args[2]), number(args[1])))
		}
		return describe(client.OwnersAcrossZones(ctx, group, key(args[2]), number(args[1])))
	case "watch":
		watch = must(client.Watch(group))
		_, err = watch.Next(ctx, nil)
	case "status":
		if err := watch.Err(); nameOf(err, refusals, "") != "" {
			return "", err
		}
		reply = watch.State().String()
	case "owns":
		o, err := watch.Ownership(ctx, args[0], key(args[1]))
		if errors.Is(err, regfast.ErrNotFound) {
			o.State, err = watch.State(), nil
		}
		return choose(o.Mine, "mine ", "other ") + choose(o.State == regfast.Current, "current", "unsure"), err
	case "track":
		tracker = watch.Track(args[0])
	case "moves":
		if moves := must(tracker.Poll()); moves != nil {
			reply = sample("-", moves.IsLost) + sample("+", moves.IsGained)
			if moves.WasStale {
				gaps++
			}
		}
	case "gaps":
		reply = strconv.Itoa(gaps)
	case "register":
		service = regfast.Service{Group: group, ID: args[0], Addr: args[1], TTL: seconds(args[2]),
			HandoverTimeout: seconds(args[3]), SlowStart: seconds(args[4]), DrainDelay: 100 * time.Millisecond,
			LoadInterval: service.LoadInterval, RebalanceHold: service.RebalanceHold, Rebalance: service.RebalanceHold > 0}
		service.Meta = map[string]string{"zone": "home"}
		if service.HandoverTimeout > 0 {
			service.Handover = send
		}
		registration, err = client.Register(service)
	case "rebalance":
		service.LoadInterval, service.RebalanceHold = seconds(args[0])/1000, seconds(args[1])/1000
	case "serve":
		stopServing()
		serving, stop := context.WithCancel(ctx)
		stopServing = stop
		go serve(serving, service.ID, number(args[0]), args[1:])
	case "state":
		reply = nameOf(registration.Err(), states, "joining")
	case "weight":
		err = registration.SetWeight(ctx, number(args[0]))
	case "healthy":
		registration.SetHealth(map[string]error{"0": errors.New("the check fails")}[args[0]])
	case "received":
		registration.HandoverReceived(args[0])
	case "leave":
		err = registration.Shutdown(ctx)
	default:
		err = errors.ErrUnsupported
	}
	return reply, err
}

func main() {
	heartbeat := time.Duration(number(cmp.Or(os.Getenv("RF_HEARTBEAT_MS"), "500"))) * time.Millisecond
	options := regfast.Options{StaleAfter: 2 * heartbeat, NoDiscovery: os.Getenv("RF_NO_DISCOVERY") != ""}
	options.InOrder = os.Getenv("RF_RANDOM_ORDER") == ""
	options.MaxCopyMemory = number(cmp.Or(os.Getenv("RF_MAX_COPY_MEMORY"), "0"))
	client = must(regfast.NewClient(os.Args[1], &options))
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), " ")
		reply, err := run(words[0], words[1:])
		if err != nil {
			reply = "error " + nameOf(err, refusals, nameOf(err, failures, err.Error()))
		}
		fmt.Println(reply)
	}
}
