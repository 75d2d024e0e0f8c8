// SPDX-License-Identifier: MIT

package exclusive

// This file has the registries, watches, clients and events of the simulation. member_test.go has the members.

import (
	"container/heap"
	"flag"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var seeds = flag.Uint64("seeds", 2, "the number of histories of each scenario")

const (
	hop        = 20 * time.Millisecond // the mean delay of a message
	limit      = 10 * time.Second
	drainDelay = time.Second
	ttl        = 3 * limit
	keyCount   = 8
	ids        = "abcdefghijkl"
)

func positionOf(key int) uint64 { return uint64(key)<<61 | uint64(key)<<32 }

type scenario struct {
	events           []string
	count            int
	isReliable       bool // calls between members succeed
	hasCopies        bool
	hasFaults        bool // state may be lost, if a reset reports that
	mayFailRequests  bool
	middle           string // an event after half of the others
	startsWithTen    bool
	waitsBetweenEach bool
}

var (
	planned = []string{"join", "leave", "points", "restart"}
	marks   = append([]string{"drain", "pin", "replace", "failover"}, planned...)

	// An announcement that stays makes copies, which the other events then overtake.
	copies = append([]string{"announce", "announce", "announce", "drain", "points", "points"}, marks...)

	scenarios = map[string]scenario{
		"one":    {events: planned[:3], count: 4, isReliable: true, waitsBetweenEach: true},
		"many":   {events: planned, count: 20, isReliable: true},
		"marks":  {events: marks, count: 20},
		"copies": {events: copies, count: 40, hasCopies: true},
		"ten":    {events: []string{"leave"}, count: 9, startsWithTen: true},
		"pause":  {events: marks, count: 20, middle: "pause"},
		"outage": {events: marks, count: 20, middle: "outage", mayFailRequests: true},
		"faults": {events: append([]string{"crash", "hang", "cut", "announce"}, marks...), count: 20, hasCopies: true, hasFaults: true, mayFailRequests: true},
	}
)

// A shape says which keys a member competes for: it has a bit for each disabled point.
type shape int

const out, in, none shape = -1, 0, -2

// The lifecycle carries a shape as a weight, in which out is 0 and none is lifecycle.None.
func (s shape) weight() int    { return int(s) + 1 }
func shapeOf(weight int) shape { return shape(weight - 1) }

// A record is a member's lease, or an operator's mark.
type record struct {
	stamp       [2]uint64
	member      *member
	state       State
	isJoining   bool
	shape, next shape
	mark        string
}

type table map[string]record

// owner ranks the members in a fixed order for each key, apart from pins and disabled points.
func (w *world) owner(t table, key int, isNext bool) (owner *member) {
	best, pinned := math.MaxInt, t["pin "+ids[key:key+1]].mark
	for rank, id := range w.order[key] {
		r := t[ids[id:id+1]]
		if isNext && r.next != none {
			r.shape = r.next
		}
		if r.state != Running || r.shape == out || t["drain "+r.member.ID].mark != "" {
			continue
		}
		if pinned == r.member.ID {
			return r.member
		}
		if rank += int(r.shape) >> key & 1 * len(ids); rank < best {
			best, owner = rank, r.member
		}
	}
	return owner
}

type event struct {
	at     time.Duration
	number uint64
	actor  *watcher // may be nil
	run    func()
}

type queue []event

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(e any)   { *q = append(*q, e.(event)) }
func (q queue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].number < q[j].number
}

func (q *queue) Pop() (e any) {
	e, *q = (*q)[len(*q)-1], (*q)[:len(*q)-1]
	return e
}

type world struct {
	scenario
	*rand.Rand
	now, outageEnd, busyUntil, end time.Duration
	queue                          queue
	counter                        uint64
	tables                         [3]table
	order                          [keyCount][]int
	watchers                       []*watcher
	members                        []*member
	acknowledged                   [keyCount][]time.Duration
	isUnknowable                   [keyCount]bool // one of two members that held it has died, or given up a transfer
	errors                         map[string]bool
	copiesUsed                     int
}

func (w *world) next() uint64 { w.counter++; return w.counter }

func (w *world) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.Int64N(int64(high-low)))
}

func (w *world) delay() time.Duration {
	if w.IntN(20) == 0 {
		return 6 * w.between(hop/5, hop*7/5)
	}
	return w.between(hop/5, hop*7/5)
}

func (w *world) hasTrouble() bool { return !w.isReliable && w.IntN(25) == 0 }

// after runs a function later, unless its actor is dead by then. It waits while the actor is paused.
func (w *world) after(wait time.Duration, actor *watcher, run func()) {
	heap.Push(&w.queue, event{w.now + max(wait, 0), w.next(), actor, run})
}

// until polls a condition for at most a time.
func (w *world) until(actor *watcher, isDone func() bool, timeout time.Duration, then func()) {
	start := w.now
	var poll func()
	poll = func() {
		if isDone() || w.now-start >= timeout {
			then()
		} else {
			w.after(hop/10+min(w.now-start, time.Second)/10, actor, poll)
		}
	}
	poll()
}

// store writes to one registry, which passes the record on. A writer gets a reply with the listed record.
func (w *world) store(name string, r record, writer *watcher, reply func(record)) {
	first, start := w.IntN(3), w.outageEnd
	if writer != nil {
		first, start = writer.registry, max(start, writer.cutEnd)
	}
	apply := func(t table) {
		if old := t[name]; slices.Compare(old.stamp[:], r.stamp[:]) < 0 {
			t[name] = r
		}
		for _, watcher := range w.watchers {
			watcher.notify()
		}
	}
	w.after(max(start-w.now, 0)+w.delay(), nil, func() {
		apply(w.tables[first])
		if listed := w.tables[first][name]; writer != nil {
			w.after(w.delay(), writer, func() { reply(listed) })
		}
		for _, t := range w.tables {
			w.after(w.delay(), nil, func() { apply(t) })
		}
	})
}

// A watcher is a process with a copy of one registry's table. The copy lags, and skips versions.
type watcher struct {
	*world
	registry              int
	table                 table
	isCurrent, isUpdating bool
	isDead                bool
	pauseEnd, cutEnd      time.Duration
	onChange              func()
}

func (w *world) watch() *watcher {
	x := &watcher{world: w, registry: w.IntN(3), isCurrent: w.now >= w.outageEnd, onChange: func() {}}
	x.table, w.watchers = maps.Clone(w.tables[x.registry]), append(w.watchers, x)
	x.notify()
	return x
}

func (x *watcher) notify() {
	if x.isUpdating || x.isDead || x.isCurrent && maps.Equal(x.table, x.tables[x.registry]) {
		return
	}
	x.isUpdating = true
	sent := maps.Clone(x.tables[x.registry])
	x.after(max(x.outageEnd-x.now, x.cutEnd-x.now, 0)+x.delay(), x, func() {
		if x.isUpdating, x.isCurrent = false, x.now >= max(x.outageEnd, x.cutEnd); x.isCurrent {
			x.table = sent
		}
		x.onChange()
		x.notify()
	})
}

func (x *watcher) disconnect() {
	x.isCurrent = false
	x.after(0, x, x.onChange)
	x.notify()
}

// client writes to one key, and repeats a request until a member admits it.
func (w *world) client(key int, x *watcher) {
	pause := 80 * hop
	if w.now < w.busyUntil && (key%2 == 1 || !w.hasCopies) { // a first copy stays valid for the other keys
		pause = 4 * hop
	}
	if w.now < w.end {
		w.after(w.between(0, pause), nil, func() { w.request(key, x, w.now) })
	}
}

func (w *world) request(key int, x *watcher, start time.Duration) {
	if w.now > start+limit*9/10 {
		w.errors["a request has failed"] = !w.mayFailRequests
		w.client(key, x)
		return
	}
	retry := func() { w.after(w.delay()+(w.now-start)/10, nil, func() { w.request(key, x, start) }) }
	t := x.table
	if i := slices.IndexFunc(w.members, func(m *member) bool { return m.cutEnd > w.now }); i >= 0 && w.IntN(3) == 0 {
		t = w.members[i].table // a client on its side of the partition
	}
	m := w.owner(t, key, false)
	isAvailable := func() bool { return m != nil && !m.isDead && m.pauseEnd <= w.now }
	isDecided := func() bool {
		return !isAvailable() || m.holds(key) || !m.machine.Awaits(func(Placement) uint64 { return positionOf(key) })
	}
	w.after(w.delay(), nil, func() {
		w.until(nil, isDecided, 25*hop, func() {
			if isAvailable() && m.holds(key) {
				m.serve(key, func() { w.client(key, x) })
			} else {
				retry()
			}
		})
	})
}

func (w *world) holding(key int) []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return m.isDead || !m.holds(key) })
}

// destroy notes that a member's entries are gone. No rule can report that if another one has them too.
func (w *world) destroy(victim *member, keys Set) {
	for _, m := range w.members {
		both := keys.intersect(m.machine.held.union(m.machine.sending()).union(m.machine.resetting()))
		for key := range keyCount {
			w.isUnknowable[key] = w.isUnknowable[key] || m != victim && !m.isDead && both.Contains(positionOf(key))
		}
	}
}

func (w *world) isRunning(id string) bool {
	return slices.ContainsFunc(w.members, func(m *member) bool { return m.ID == id && !m.isDead })
}

func (w *world) happen(kind string) {
	mark := func(name, value string) { w.store(name, record{stamp: [2]uint64{w.next()}, mark: value}, nil, nil) }
	idle := slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool {
		keepsRing := m.ID == "a" && kind != "points" && kind != "announce" && kind != "replace"
		return keepsRing || m.isDead || !m.isIdle() || max(m.pauseEnd, m.cutEnd) > w.now-hop
	})
	switch id := string(ids[w.IntN(len(ids))]); {
	case kind == "join" && !w.isRunning(id):
		w.start(id)
	case kind == "pin":
		mark("pin "+string(ids[w.IntN(keyCount)]), string("abcde-"[w.IntN(6)]))
	case kind == "outage":
		w.outageEnd, w.busyUntil = w.now+2*limit, w.now+2*limit+200*hop
		for _, x := range w.watchers {
			x.disconnect()
		}
	case kind == "drain" && len(idle) > 0:
		mark("drain "+idle[w.IntN(len(idle))].ID, []string{"", "on", "on"}[w.IntN(3)])
	case kind != "join" && len(idle) > 0:
		idle[w.IntN(len(idle))].suffer(kind)
	}
}

func (w *world) script(done int) {
	if done == w.count {
		w.end = max(w.now, w.outageEnd) + limit/2
		if w.hasFaults {
			w.end += 7 * limit
		}
		return
	}
	w.happen(w.events[w.IntN(len(w.events))])
	wait := []time.Duration{hop / 2, 2 * hop, 5 * hop, 20 * hop}[w.IntN(4)]
	switch {
	case w.startsWithTen:
		wait = w.between(0, hop)
	case w.waitsBetweenEach:
		wait = 90 * hop
	case done == w.count/2 && w.middle != "":
		w.happen(w.middle)
	}
	w.after(max(wait, w.outageEnd-w.now), nil, func() { w.script(done + 1) })
}

func simulate(s scenario, seed uint64) *world {
	w := &world{scenario: s, Rand: rand.New(rand.NewPCG(seed, 0)), tables: [3]table{{}, {}, {}}, errors: map[string]bool{}}
	w.busyUntil, w.end = 700*hop, time.Hour
	founders := 4
	if s.startsWithTen {
		founders = 10
	}
	for _, id := range w.Perm(founders) {
		w.after(w.between(0, 10*hop), nil, func() { w.start(ids[id : id+1]) })
	}
	for key := range keyCount {
		w.order[key] = w.Perm(len(ids))
		w.client(key, w.watch())
	}
	w.after(200*hop, nil, func() { w.script(0) })
	for w.now < w.end+limit {
		e := heap.Pop(&w.queue).(event)
		if w.now = e.at; e.actor == nil || !e.actor.isDead && e.actor.pauseEnd <= w.now {
			e.run()
		} else if !e.actor.isDead {
			w.after(e.actor.pauseEnd-w.now+w.delay(), e.actor, e.run)
		}
	}
	w.judge()
	maps.DeleteFunc(w.errors, func(_ string, isError bool) bool { return !isError })
	return w
}

func (w *world) judge() {
	for key := range keyCount {
		servers := w.holding(key)
		if len(servers) != 1 || servers[0] != w.owner(w.tables[0], key, false) {
			w.errors["the group has not settled"] = true
			continue
		}
		e := servers[0].entries[key]
		isLost := func(write time.Duration) bool { return write > e.resetAt && !slices.Contains(e.writes, write) }
		if slices.ContainsFunc(w.acknowledged[key], isLost) && !(w.hasFaults && w.isUnknowable[key]) {
			w.errors["no reset has reported a lost write"] = true
		}
	}
	for _, m := range w.members {
		for key, e := range m.entries {
			if !m.isDead && !m.holds(key) && e.writes != nil && len(m.machine.arrivals) == 0 {
				w.errors["entries are left behind"] = true
			}
		}
	}
}

func TestSimulation(t *testing.T) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			failed, copiesUsed := 0, 0
			for seed := range *seeds {
				w := simulate(s, seed)
				if copiesUsed += w.copiesUsed; len(w.errors) > 0 {
					if failed++; failed <= 3 {
						t.Logf("seed %d: %s", seed, strings.Join(slices.Sorted(maps.Keys(w.errors)), "; "))
					}
				}
			}
			if failed > 0 || s.hasCopies && copiesUsed == 0 {
				t.Errorf("%d of %d histories have failed; %d transfers have built on a copy", failed, *seeds, copiesUsed)
			}
		})
	}
}
