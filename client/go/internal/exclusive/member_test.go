// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"time"

	"regfast/internal/lifecycle"
)

const forever = time.Hour

// An entry has the times of a key's writes since its last reset.
type entry struct {
	writes  []time.Duration
	resetAt time.Duration
}

// A member is the host of a machine, with a service that appends to its entries.
type member struct {
	*watcher
	Name
	machine    *Machine
	view       View
	life       *lifecycle.Machine
	group      lifecycle.Group
	record     record
	lasting    shape // an announcement that is never taken, or none
	isReplaced bool
	held       Keys
	entries    [keyCount]entry
	requests   [keyCount]int
	noted      *Bitmap
	isAborted  map[*Message]bool
	wakeAt     time.Duration
}

func (w *world) start(id string) {
	m := &member{watcher: w.watch(), Name: Name{id, w.next()}, lasting: none, isAborted: map[*Message]bool{}}
	m.machine, m.onChange, w.members = New(m, "group", m.Name, limit), m.observe, append(w.members, m)
	m.life = lifecycle.New(lifecycle.Options{Weight: in.weight(), Handover: lifecycle.Exclusive, FirstCopy: w.hasCopies, Limit: limit})
	m.observe()
}

func (m *member) isIdle() bool { return m.life.Phase() == lifecycle.Serving && !m.isReplaced }

// publish writes the lifecycle's fields if they have changed.
func (m *member) publish() {
	f := m.life.Fields()
	r := record{stamp: m.record.stamp, member: m, state: Running, isJoining: f.Status == lifecycle.StatusJoining,
		shape: shapeOf(f.Weight), next: shapeOf(f.NextWeight)}
	if r.next == none {
		r.next = m.lasting
	}
	if m.life.Phase() == lifecycle.Left {
		if r.state, m.isDead = Left, true; m.life.Outcome() == lifecycle.Crashed {
			r.state = Failed
			m.errors["a member has left with keys"] = !m.hasFaults
			m.destroy(m, m.machine.held.union(m.machine.sending()))
		}
		m.machine.Leave()
	}
	if r != m.record {
		m.record = r
		m.write()
	}
}

func (m *member) write() {
	weights := m.life.Fields().Weights
	m.record.stamp = [2]uint64{m.Instance, m.next()}
	m.store(m.ID, m.record, m.watcher, func(listed record) {
		m.life.Stored(weights, listed.member != m)
		m.step()
	})
}

func (m *member) changePoints() error {
	defer m.step()
	m.lasting = none
	return m.life.SetWeight(shape(m.IntN(1<<keyCount)).weight(), true)
}

// leave also asks for a weight during the drain.
func (m *member) leave() {
	m.lasting = none
	m.life.Leave(drainDelay, 0)
	m.step()
	m.after(m.between(0, drainDelay), m.watcher, func() {
		if m.changePoints() == nil {
			m.errors["a member has accepted a weight while it left"] = true
		}
	})
}

func (m *member) suffer(kind string) {
	switch kind {
	case "points":
		_ = m.changePoints() // it is not leaving
	case "announce":
		m.lasting = []shape{out, shape(m.IntN(1 << keyCount))}[m.IntN(2)]
		m.step()
	case "failover": // its copy may go backwards
		m.registry = m.IntN(3)
		m.notify()
	case "replace":
		m.isReplaced = true
		m.start(m.ID)
		m.until(m.watcher, func() bool { return m.table[m.ID].member != m }, forever, m.leave)
	case "restart":
		m.until(nil, func() bool { return m.isDead }, forever, func() {
			if !m.isRunning(m.ID) {
				m.start(m.ID)
			}
		})
		fallthrough
	case "leave":
		m.leave()
	case "pause":
		m.pauseEnd = m.now + limit/2
	case "crash":
		m.isDead = true
		m.destroy(m, m.machine.held.union(m.machine.sending()))
		m.expire([]time.Duration{2 * hop, ttl}[m.IntN(2)], forever)
	case "hang":
		m.pauseEnd = m.now + m.between(limit/2, 5*limit)
		m.expire(ttl, m.pauseEnd-m.now)
	case "cut":
		m.cutEnd = m.now + m.between(limit/2, 5*limit)
		m.disconnect()
		m.expire(ttl, m.cutEnd-m.now)
	}
}

// expire lists the member as failed from one time until another.
func (m *member) expire(from, until time.Duration) {
	if from < until {
		m.after(from, nil, func() {
			failed := m.record
			failed.stamp[1], failed.state = m.next(), Failed
			m.store(m.ID, failed, nil, nil)
		})
		m.after(until, m.watcher, m.write)
	}
}

func (m *member) listing(state State, isJoining bool) Member {
	return Member{Name: m.Name, Addr: m.ID + time.Duration(m.Instance).String(), State: state,
		IsExclusive: true, IsJoining: isJoining, IsHealthy: true}
}

// ring returns old if that is the same.
func (m *member) ring(isNext bool, old *Ring) *Ring {
	r := &Ring{}
	for key := range keyCount {
		owner := m.owner(m.table, key, isNext)
		if owner == nil {
			return nil
		}
		listing := owner.listing(Running, false)
		if !slices.Contains(r.Members, listing) {
			r.Members = append(r.Members, listing)
		}
		r.Lasts, r.Owners = append(r.Lasts, uint64(key+1)<<61-1), append(r.Owners, int32(slices.Index(r.Members, listing)))
	}
	if old != nil && slices.Equal(old.Members, r.Members) && slices.Equal(old.Owners, r.Owners) {
		return old
	}
	return r
}

func (m *member) observe() {
	m.view = View{IsCurrent: m.isCurrent, Ring: m.ring(false, m.view.Ring), Next: m.ring(true, nil)}
	m.group = lifecycle.Group{HasCopy: true}
	for _, id := range ids {
		if r, ok := m.table[string(id)]; ok {
			m.view.Members = append(m.view.Members, r.member.listing(r.state, r.isJoining))
			isRunning, isDrained := r.state == Running, m.table["drain "+r.member.ID].mark != ""
			m.group.Add(lifecycle.Member{HasOwnID: r.member.ID == m.ID, IsSelf: r.member == m, IsRunning: isRunning, IsHealthy: true,
				InRing: isRunning && !isDrained && r.shape != out, IsDrained: isDrained, NextWeight: r.next.weight()})
		}
	}
	m.machine.Observe(m.view)
	m.step()
}

func (m *member) step() {
	at := m.machine.Step(m.now)
	at = min(at, m.life.Step(m.now, m.group, m.machine.Transfers(m.record.next != none)))
	if m.publish(); at < m.wakeAt || m.wakeAt <= m.now {
		m.wakeAt = at
		m.after(at-m.now, m.watcher, func() {
			if m.wakeAt == at {
				m.step()
			}
		})
	}
}

func (m *member) holds(key int) bool { return m.held.Has(positionOf(key)) }

// serve takes a while, and writes at its end.
func (m *member) serve(key int, then func()) {
	if !m.hasFaults && len(m.holding(key)) > 1 {
		m.errors["two members hold a key"] = true
	}
	m.requests[key]++
	duration := m.between(1, 2*m.delay())
	m.after(duration, nil, then)
	m.after(duration, m.watcher, func() {
		e := &m.entries[key]
		if !m.hasFaults && len(e.writes) != len(m.acknowledged[key]) {
			m.errors["a write is lost"] = true
		}
		e.writes, m.acknowledged[key] = append(slices.Clip(e.writes), m.now), append(m.acknowledged[key], m.now)
		if n := BitOf(positionOf(key)); m.noted != nil {
			m.noted[n/8] |= 1 << (n % 8)
		}
		if m.requests[key]--; !m.holds(key) {
			m.step()
		}
	})
}

func (m *member) Hold(keys Keys) { m.held = keys }
func (m *member) Noted() *Bitmap { bitmap := *m.noted; return &bitmap }

func (m *member) Note(isOn bool) {
	if m.noted = nil; isOn {
		m.noted = new(Bitmap)
	}
}

func (m *member) Busy(keys Set) (busy Set) {
	for key, count := range m.requests {
		if p := positionOf(key); count > 0 && keys.Contains(p) {
			busy = busy.Add(Range{p, p})
		}
	}
	return busy
}

func (m *member) Clear(c *Cleanup) {
	m.after(m.delay()/4, m.watcher, func() {
		for key := range keyCount {
			if !c.Has(positionOf(key)) {
				continue
			}
			if m.holds(key) || m.requests[key] > 0 {
				m.errors["a key is dropped while it is served"] = true
			}
			if m.entries[key] = (entry{}); c.Reason != "" {
				m.entries[key].resetAt = m.now
			}
		}
		m.machine.Cleared(c)
		m.step()
	})
}

func (m *member) Gave(_ Member, keys Set, problem string) {
	if problem != "" {
		m.destroy(m, keys)
	}
}

func (m *member) Abort(message *Message) { m.isAborted[message] = true }

// Send packs a little later. The call may be late, break off, or lose its reply. It then fails after a timeout.
func (m *member) Send(message *Message) {
	receiver := m.members[slices.IndexFunc(m.members, func(o *member) bool { return o.Name == message.Receiver })]
	reply := func(reply Reply) {
		m.machine.Replied(m.now, message, reply)
		m.step()
	}
	var latency, duration time.Duration
	if m.hasTrouble() {
		latency = 30 * hop
	}
	if message.Kind != Offer && m.hasTrouble() {
		duration = drainDelay * 3 / 2
	}
	m.after(20*hop+duration, m.watcher, func() { reply(Retry) })
	m.after(m.delay()/4, m.watcher, func() {
		entries, breaksAt := m.entries, keyCount+1
		if m.isAborted[message] || m.hasTrouble() {
			breaksAt = m.IntN(keyCount + 1)
		}
		m.after(latency+m.delay(), receiver.watcher, func() {
			receiver.receive(&message.Ticket, entries, breaksAt, duration, func(r Reply) {
				if !m.hasTrouble() {
					m.after(m.delay(), m.watcher, func() { reply(r) })
				}
			})
		})
	})
}

func (m *member) receive(t *Ticket, entries [keyCount]entry, breaksAt int, duration time.Duration, reply func(Reply)) {
	a, r := m.machine.Begin(m.now, t)
	if m.step(); a == nil {
		reply(r)
		return
	}
	var install func(key int)
	install = func(key int) {
		if key == keyCount || key == breaksAt {
			r := m.machine.End(m.now, a, key != breaksAt)
			if m.step(); r == OK && t.Copy != 0 {
				m.copiesUsed++
			}
			reply(r)
			return
		}
		if p := positionOf(key); t.Has(p) && a.Wants(p) {
			e := &m.entries[key] // a key may have many entries, so old ones would stay
			e.writes, e.resetAt = append(slices.Clip(e.writes), entries[key].writes...), entries[key].resetAt
		}
		m.after((duration+m.delay())/keyCount, m.watcher, func() { install(key + 1) })
	}
	m.until(m.watcher, a.IsReady, forever, func() { install(0) })
}
