// SPDX-License-Identifier: MIT

package exclusive

// This file runs the scenarios, and writes their recording.

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

var (
	seeds         = flag.Uint64("seeds", 2, "the number of histories of each scenario")
	firstSeed     = flag.Uint64("first-seed", 0, "the seed of the first history")
	isTraced      = flag.Bool("events", false, "print what the members do")
	recordingPath = flag.String("record", "", "write each call of the rules to this file or pipe")
	mustUpdate    = flag.Bool("update", false, "rewrite the stored recording")
)

// The stored recording lets the C and Java libraries test their rules on a machine without Go.
const storedRecordingPath = "../../../../tests/sim/handover/recording.txt"

// A recording collects the calls of many histories.
type recording struct {
	out       io.Writer
	callCount int
}

func (r *recording) add(name string, seed uint64, w *world) {
	for _, m := range w.members {
		must(fmt.Fprintf(r.out, "# scenario %s, seed %d, member %s:%d\n", name, seed, m.ID, m.Instance))
		must(m.rules.lines.WriteTo(r.out))
		r.callCount += m.rules.callCount
	}
}

// finish writes the last line, without which a replay fails.
func (r *recording) finish() { must(fmt.Fprintf(r.out, "total %d\n", r.callCount)) }

// run checks the histories of a scenario, and adds them to the recording unless that is nil.
func (s scenario) run(t *testing.T, name string, count uint64, r *recording) {
	failed := 0
	s.isRecorded = r != nil
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		w := simulate(s, seed)
		if r != nil {
			r.add(name, seed, w)
		}
		if len(w.errors) == 0 {
			continue
		}
		failed++
		if failed <= 3 {
			t.Logf("seed %d: %s", seed, strings.Join(slices.Sorted(maps.Keys(w.errors)), "; "))
		}
	}
	if failed > 0 {
		t.Errorf("%d of %d histories have failed", failed, count)
	}
}

func TestSimulation(t *testing.T) {
	// The histories allocate much and keep little, so they need a sixth less CPU time with fewer collections.
	usualPercent := debug.SetGCPercent(400)
	t.Cleanup(func() { debug.SetGCPercent(usualPercent) })

	var r *recording
	if *recordingPath != "" {
		file := must(os.OpenFile(*recordingPath, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666))
		defer file.Close()
		r = &recording{out: file}
		defer r.finish()
	}
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			if r == nil {
				t.Parallel()
			}
			s := scenarios[name]
			count := *seeds
			if s.isCostly {
				count = 1 + count/20
			} else if s.isChaotic {
				count *= 3
			}
			s.run(t, name, count, r)
		})
	}
}

func TestSimulationOfACrashAmong300(t *testing.T) {
	if *seeds < 100 {
		t.Skip("it runs with -seeds=100 or more")
	}
	s := scenarios["crash"]
	s.initialMembers = 300
	s.run(t, "crash", 1, nil)
}

func TestTheStoredRecordingIsCurrent(t *testing.T) {
	var lines bytes.Buffer
	r := recording{out: &lines}
	s := scenarios["tour"]
	s.isRecorded = true
	r.add("tour", 0, simulate(s, 0))
	r.finish()
	if *mustUpdate {
		must(0, os.WriteFile(storedRecordingPath, lines.Bytes(), 0o666))
	}
	if !bytes.Equal(lines.Bytes(), must(os.ReadFile(storedRecordingPath))) {
		t.Error("the rules or the simulation have changed; if that is intended, run this test with -update, and port the change")
	}
}
