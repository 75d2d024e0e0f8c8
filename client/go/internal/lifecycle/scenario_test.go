// SPDX-License-Identifier: MIT

package lifecycle

// This file runs the scenarios of tests/vectors/lifecycle. docs/internals/lifecycle.md has their grammar.

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	phases   = []string{"reading", "joining", "serving", "announcing", "leaving", "left"}
	outcomes = []string{"clean", "unconfirmed", "crashed"}
	failures = []string{"error", "timeout", "never-passed"}
	peers    = []string{"established", "new", "not-found", "unavailable", "denied"}
)

type words []string

func (w words) has(word string) bool { return slices.Contains(w, word) }

// value returns what follows "name=" in a word.
func (w words) value(name, otherwise string) string {
	for _, word := range w {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value
		}
	}
	return otherwise
}

func number(text string) int {
	if text == "default" || text == "none" {
		return -1
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}

func milliseconds(text string) time.Duration { return time.Duration(number(text)) * time.Millisecond }

func formatWeight(weight int, missing string) string {
	if weight < 0 {
		return missing
	}
	return strconv.Itoa(weight)
}

type scenario struct {
	machine   *Machine
	now, wake time.Duration
	group     Group
	transfers Transfers
	state     []string
}

func newScenario(args words) *scenario {
	options := Options{
		Weight: number(args.value("weight", "default")), Limit: 10 * time.Second,
		SlowStart: milliseconds(args.value("slow-start", "0")), StartUnhealthy: args.has("unhealthy"),
	}
	if args.has("handover") {
		options.Handover = BestEffort
	} else if args.has("exclusive") {
		options.Handover = Exclusive
	}
	return &scenario{machine: New(options), transfers: Transfers{Status: "empty"}, state: describe(New(Options{}))}
}

func parseGroup(args words) Group {
	g := Group{IsUnknown: args.has("unknown"), IsUnusable: args.has("unusable")}
	if g.IsUnknown || g.IsUnusable {
		return g
	}
	g.HasCopy, g.Registry = true, uint64(number(args.value("registry", "1")))
	g.DefaultWeight = number(args.value("default", "1000"))
	for _, arg := range args {
		if w := words(strings.Split(arg, ",")); !strings.Contains(w[0], "=") {
			g.Add(Member{
				HasOwnID: w[0] == "self" || w[0] == "same-id", IsSelf: w[0] == "self",
				IsHealthy: !w.has("unhealthy"), InRing: w.has("ring"), IsDrained: w.has("drained"),
				NextWeight: number(w.value("next", "none")),
			})
		}
	}
	return g
}

func describe(m *Machine) []string {
	f, health, outcome := m.Fields(), "passing", "none"
	if f.IsUnhealthy {
		health = failures[f.Failure]
	}
	if m.Phase() == Left {
		outcome = outcomes[m.Outcome()]
	}
	return strings.Fields(fmt.Sprintf(
		"%s weight=%s next=%s percent=%d status=%s problem=%s health=%s load=%d refused=%t reads=%t incomplete=%d outcome=%s",
		phases[m.Phase()], formatWeight(f.Weight, "default"), formatWeight(f.NextWeight, "none"), f.SlowStartPercent,
		cmp.Or(f.Status, "none"), cmp.Or(f.Problem, "none"), health, f.Load, m.IsRefused(), m.NeedsReads(), m.Incomplete(), outcome))
}

func (s *scenario) step() { s.wake = s.machine.Step(s.now, s.group, s.transfers) }

// wait takes only the steps that the machine has asked for.
func (s *scenario) wait(duration time.Duration) {
	end := s.now + duration
	for s.wake <= end {
		s.now = s.wake
		s.step()
	}
	s.now = end
}

func (s *scenario) apply(command string, args words) (err error) {
	m := s.machine
	weights := m.Fields().Weights
	weights.Weight = number(args.value("weight", strconv.Itoa(weights.Weight)))
	switch command {
	case "register":
	case "set-weight", "hand-over":
		err = m.SetWeight(number(args[0]), command == "hand-over")
	case "set-next":
		err = m.SetNextWeight(number(args[0]))
	case "healthy":
		m.SetHealth(Health{})
	case "unhealthy":
		m.SetHealth(Health{IsUnhealthy: true, Failure: Failure(slices.Index(failures, args[0]))})
	case "load":
		m.SetReport(Report{Load: uint64(number(args[0]))})
	case "leave":
		m.Leave(milliseconds(args.value("drain", "2000")), milliseconds(args.value("timeout", "3000")))
	case "close":
		m.Close()
	case "stored", "standby":
		m.Stored(weights, command == "standby")
	case "refused":
		m.Refused(weights)
	case "lost":
		m.Lost()
	case "deleted":
		m.Deleted()
	case "group":
		s.group = parseGroup(args)
	case "transfers":
		s.transfers = Transfers{
			HasCopies: args.has("copies"), IsFounded: args.has("founded"), IsOnTrial: args.has("trial"),
			HasKeys: args.has("keys"), IsTrying: args.has("trying"), Status: args.value("status", s.transfers.Status), Problem: args.value("problem", ""),
		}
	case "read":
		read := Read{Peers(slices.Index(peers, args[0])), args.has("drained"), args.has("kept"), 0, number(args.value("default", "0"))}
		if args.has("large") {
			read.Members = 1000
		}
		m.SetRead(read)
	case "pause":
		s.now += milliseconds(args[0])
	case "wait":
		s.wait(milliseconds(args[0]))
		return nil
	default:
		panic("unknown command " + command)
	}
	s.step()
	return err
}

// run returns the error of a command, and all that it has changed.
func (s *scenario) run(command string, args words) (changes []string) {
	if err := s.apply(command, args); err != nil {
		changes = append(changes, map[error]string{ErrClosed: "error=closed", ErrInvalid: "error=invalid"}[err])
	}
	for i, word := range describe(s.machine) {
		if word != s.state[i] {
			changes, s.state[i] = append(changes, word), word
		}
	}
	return changes
}

func TestScenarios(t *testing.T) {
	paths, _ := filepath.Glob("../../../../tests/vectors/lifecycle/*.txt")
	if len(paths) == 0 {
		t.Fatal("no scenarios were found")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var s *scenario
			for i, line := range strings.Split(string(text), "\n") {
				input, want, _ := strings.Cut(line, "->")
				w := strings.Fields(input)
				if len(w) == 0 || w[0] == "#" {
					continue
				}
				if w[0] == "register" {
					s = newScenario(w[1:])
				}
				if got := s.run(w[0], w[1:]); !slices.Equal(got, strings.Fields(want)) {
					t.Fatalf("line %d: %s: got %v, want %v", i+1, strings.TrimSpace(input), got, strings.Fields(want))
				}
			}
		})
	}
}
