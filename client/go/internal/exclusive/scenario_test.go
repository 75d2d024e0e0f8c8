// SPDX-License-Identifier: MIT

package exclusive

// This file has the scenarios of the simulation.

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"regfast/internal/lifecycle"
)

var (
	seeds     = flag.Uint64("seeds", 2, "the number of histories of each scenario")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first history")
	isTraced  = flag.Bool("events", false, "print what the members do")
)

type scenario struct {
	founders int // 4 by default
	events   []string
	count    int
	middle   string        // an event after half of the others
	gap      time.Duration // the longest time between two events; by default they overlap
	prepare  func(*world)  // precedes the events
	lasts    time.Duration // from the last event until all faults are repaired

	trouble       int // the percentage of messages that are late, repeated or broken, and of lost replies
	installErrors int // a percentage
	hasCopies     bool
	hasOldMembers bool

	// These say which oracles apply.
	hasNoProblems   bool
	mayFailRequests bool
	mayConflict     bool          // a transfer may end without an outcome
	hasFaults       bool          // members may die, or be listed as failed
	losesNothing    bool          // despite those faults
	downtime        time.Duration // for which a key may be unavailable; 0 is unlimited
}

var (
	planned = []string{"join", "leave", "points", "restart"}
	marks   = append([]string{"drain", "pin", "replace", "rollback", "failover"}, planned...)
	network = []string{"pause", "link", "link", "isolate", "canary", "join", "drain", "drain", "points", "points", "pin"}
	returns = []string{"hang", "cut", "partition"}
	faults  = slices.Concat(marks, marks, network, returns, []string{"crash", "crash", "announce"})

	// An announcement that stays makes copies, which the other events then overtake.
	copies = append([]string{"announce", "announce", "announce", "drain", "points", "points"}, marks...)

	scenarios = map[string]scenario{
		"one":    {events: planned[:3], count: 4, gap: 180 * hop, hasNoProblems: true},
		"many":   {events: planned, count: 20},
		"marks":  {events: marks, count: 20, trouble: 2, installErrors: 5},
		"copies": {events: copies, count: 40, trouble: 2, hasCopies: true},
		"ten":    {founders: 10, events: []string{"leave"}, count: 9, gap: hop, trouble: 2},
		"pause":  {events: marks, count: 20, middle: "pause", trouble: 1},
		"outage": {events: marks, count: 20, middle: "outage", trouble: 2, mayFailRequests: true},
		"mixed":  {events: append([]string{"drain"}, planned...), count: 20, hasOldMembers: true},

		"network": {events: network, count: 25, gap: limit / 3, trouble: 10, installErrors: 10, mayFailRequests: true},
		"storm":   {events: []string{"points", "points", "drain", "pin", "lag", "link"}, count: 80, gap: limit / 10, trouble: 20, mayFailRequests: true},
		"crashes": {events: append([]string{"crash", "join", "drain"}, planned...), count: 40, gap: limit / 10, trouble: 4, hasFaults: true},
		"returns": {events: append([]string{"join", "drain", "points", "points"}, returns...), count: 25, gap: limit / 2, trouble: 4, hasFaults: true},
		"faults":  {events: faults, count: 30, gap: limit / 5, middle: "outage", trouble: 10, installErrors: 5, hasCopies: true, hasFaults: true},

		"return":     {events: returns, count: 1, hasFaults: true, prepare: func(w *world) { w.hasOneVictim = true }},
		"cut group":  {prepare: cutGroup, hasFaults: true, losesNothing: true},
		"standby":    {founders: 1, events: []string{"replace", "rollback"}, count: 1, hasNoProblems: true},
		"slow":       {events: []string{"join", "leave", "replace"}, count: 1, prepare: slowLinks, lasts: 5 * limit, mayFailRequests: true},
		"stuck":      {prepare: stuckKeys, lasts: 5 * limit, downtime: limit / 2, mayFailRequests: true},
		"canary":     {events: []string{"canary"}, count: 3, lasts: 2 * limit, downtime: hop},
		"blocked":    {prepare: blockReceiver, lasts: 6 * limit, downtime: 7 * limit / 2, mayFailRequests: true},
		"old canary": {prepare: startOldCanary, lasts: 3 * limit, mayFailRequests: true},
		"forgotten":  {founders: 2, prepare: leaveWithoutListedPeers, lasts: limit},
		"reborn":     {founders: 1, prepare: restartAtTheSameAddress, lasts: 2 * limit, hasFaults: true},
		"frozen":     {founders: 1, prepare: freezeReceiver, lasts: 6 * limit, hasFaults: true, losesNothing: true},
		"outdated":   {prepare: deliverOutdatedTicket},
		"successor":  {events: []string{"replace"}, count: 1, hasNoProblems: true},
		"dodge":      {prepare: dodge, lasts: 5 * limit, mayFailRequests: true},
		"no outcome": {prepare: loseOutcome, lasts: 4 * limit, mayFailRequests: true, mayConflict: true},
		"crash":      {prepare: crash, lasts: limit, downtime: limit / 5, hasFaults: true},
		"silence":    {prepare: crashBesideSilence, lasts: 3 * limit, downtime: limit * 7 / 5, hasFaults: true},
	}
)

// cutGroup lets all leases expire. The members return one after another.
func cutGroup(w *world) {
	for _, m := range w.members {
		m.cutOff(ttl + limit + w.between(0, limit/2))
	}
}

func slowLinks(w *world) { w.transferTime = 2 * limit }

// stuckKeys drains a member that has a key which cannot be installed, an oversized one, and a busy one.
func stuckKeys(w *world) {
	w.badKey, w.hugeKey, w.busyKey = 0, 1, 2
	w.holding(w.busyKey)[0].serve(w.busyKey, 4*limit, func() {})
	w.mark("drain "+w.holding(w.IntN(3))[0].ID, "on")
}

// blockReceiver moves all keys to a member whose application hangs, and then to another one.
func blockReceiver(w *world) {
	w.members[0].blockedEnd = w.now + 6*limit
	w.pinAll(w.members[0])
	w.after(limit/5, nil, func() { w.pinAll(w.members[1]) })
}

// freezeReceiver lets a joiner's lease expire while its first transfer is on the way.
func freezeReceiver(w *world) {
	giver, m := w.members[0], w.start(w.ids[1])
	w.pinAll(m)
	var poll func()
	poll = func() {
		if len(giver.machine.sending()) == 0 {
			w.after(hop/10, nil, poll)
			return
		}
		m.pauseEnd = w.endOfFault(ttl + limit)
		m.expire(ttl, ttl+limit)
		w.after(ttl, nil, func() { w.cutLink(giver, m, 2*limit) }) // so that no newer transfer overtakes it
	}
	poll()
}

func startOldCanary(w *world) { w.startAs(w.ids[len(w.ids)-1], Version1, "").isBroken = true }

// leaveWithoutListedPeers stops a member whose registry has restarted, and lists no other member yet.
func leaveWithoutListedPeers(w *world) {
	m := w.holding(0)[0]
	m.lagEnd = forever
	m.leave()
	m.table = table{m.ID: m.record}
	m.observe()
}

// restartAtTheSameAddress lets the ring be empty between the two instances.
func restartAtTheSameAddress(w *world) {
	old := w.members[0]
	old.crash(limit / 5)
	m := w.startAs(old.ID, Version2, old.addr)
	m.life.SetHealth(lifecycle.Health{IsUnhealthy: true})
	m.step()
	w.after(limit/2, nil, func() { m.life.SetHealth(lifecycle.Health{}) })
}

// dodge moves all keys to and fro, while a member whose watch has stopped asks for them.
func dodge(w *world) {
	w.members[0].lagEnd, w.questionDelay = w.now+5*limit, limit/8
	w.members[0].pretend(w.members[1])
	w.after(limit/5, nil, func() { w.members[0].pretend(w.members[0]) })
	for at := time.Duration(0); at < 5*limit; at += limit / 10 {
		w.after(at, nil, func() { w.pinAll(w.members[1+w.IntN(3)]) })
	}
}

// loseOutcome keeps a member that leaves from hearing one of its receivers, at some point of their exchange.
func loseOutcome(w *world) {
	giver, receiver := w.holding(0)[0], w.members[w.IntN(4)]
	giver.leave()
	w.after(w.between(2*hop, 8*hop), nil, func() {
		w.cutLink(receiver, giver, 3*limit)
		w.cutLink(giver, receiver, 3*limit)
	})
}

// deliverOutdatedTicket begins an abandoned transfer after its keys have come by another way.
func deliverOutdatedTicket(w *world) {
	m := w.holding(0)[0].machine
	p := m.peers[0]
	a, _ := m.beginTransfer(p, &Ticket{Version: Version2, Kind: Transfer, Number: p.in.begun + 1, Keys: m.keys(m.held)}, m.labels)
	m.End(w.now, a, false)
}

// crash waits until the group is at rest.
func crash(w *world) { w.after(limit/4, nil, func() { w.holding(0)[0].crash(2 * hop) }) }

func crashBesideSilence(w *world) {
	crash(w)
	w.members[w.IntN(4)].isolatedEnd = w.now + 3*limit
}

func (s scenario) run(t *testing.T, count uint64) {
	failed, copiesUsed := 0, 0
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		w := simulate(s, seed)
		if copiesUsed += w.copiesUsed; len(w.errors) > 0 {
			if failed++; failed <= 3 {
				t.Logf("seed %d: %s", seed, strings.Join(slices.Sorted(maps.Keys(w.errors)), "; "))
			}
		}
	}
	if failed > 0 || s.hasCopies && !s.hasFaults && copiesUsed == 0 {
		t.Errorf("%d of %d histories have failed; %d transfers have built on a copy", failed, count, copiesUsed)
	}
}

func TestSimulation(t *testing.T) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.run(t, *seeds)
		})
	}
}

func TestSimulationOfACrashAmong300(t *testing.T) {
	if *seeds < 100 {
		t.Skip("it runs with -seeds=100 or more")
	}
	s := scenarios["crash"]
	s.founders = 300
	s.run(t, 1)
}
