// SPDX-License-Identifier: MIT

package exclusive

// This file changes the keys that a member keeps and serves.

import (
	"slices"
	"time"
)

// MaxUsed bounds the positions whose use a member remembers. Each takes two spans.
const MaxUsed = 65536

// A Reason says why keys may lack writes.
type Reason string

// The reasons.
const (
	NewGroup     Reason = "new_group"
	Crash        Reason = "crash"
	Timeout      Reason = "timeout"
	Conflict     Reason = "conflict"
	NotExclusive Reason = "not_exclusive"
	NewPlacement Reason = "placement"
)

// A Cleanup drops the entries of keys, and then resets them if it has a reason. With the reason Conflict it
// keeps the entries, and only reports them. It starts when their requests have finished, and so have all
// earlier cleanups of these keys. The keys are neither served nor sent until it has ended.
type Cleanup struct {
	Keys
	Reason Reason

	onlyWaits bool // for the requests
	isStarted bool
	isDone    bool
	startedAt time.Duration
}

func (m *Machine) setLabels(labels Labels) {
	m.labels, m.kept = labels, labels.keys()
	m.held = m.kept.minus(labels.where(func(l Label) bool { return !l.IsHeld }))
	m.host.Track(labels.where(Label.isUnused))
}

// keep adds keys whose entries are here now.
func (m *Machine) keep(labels Labels) {
	keys := labels.keys()
	m.setLabels(m.labels.with(labels))
	m.takeFromSamples(keys)
	m.asked = m.asked.minus(keys)
}

func (m *Machine) relabel(keys Set, change func(*Label)) {
	if len(keys) == 0 {
		return
	}
	changed := m.labels.within(keys)
	for i := range changed {
		change(&changed[i].Label)
	}
	m.setLabels(m.labels.with(changed))
}

// noteUses brings the labels up to date for all keys that are stopped, and have been found idle.
func (m *Machine) noteUses() {
	use := func(l *Label) {
		if l.isUnused() {
			l.Born, l.Cut = l.Cut, Infinite
		}
	}
	m.usesNotedAt = m.now
	sending := m.sending() // their labels must stay as the receiver gets them
	m.relabel(m.host.Used().minus(sending), use)
	if len(m.labels) <= 2*MaxUsed || len(sending) > 0 {
		return
	}
	// The member whose keys were reset first is the least likely to return.
	oldest := uint64(Infinite)
	for _, s := range m.labels {
		if s.isUnused() {
			oldest = min(oldest, s.Cut)
		}
	}
	if oldest != Infinite {
		m.relabel(m.labels.where(func(l Label) bool { return l.Cut == oldest }), use)
	} else {
		m.keep(labelAll(m.held, Label{Born: m.tick(), Cut: Infinite, IsHeld: true}))
	}
}

// admit tells the host which keys are served. It must precede Busy.
func (m *Machine) admit() {
	stopped := unite(m.peers, func(p *peer) Set { return p.out.stopped.union(p.in.stopped) })
	sending, clearing := m.sending(), m.clearing()
	subtract := func() Set { return m.held.minus(stopped.union(clearing).union(sending)) }
	served := m.servedMemo.get(subtract, m.held, stopped, sending, clearing)
	if m.placement != m.admitted.Placement || !slices.Equal(served, m.admitted.Ranges) {
		m.admitted = m.keys(served)
		m.host.Admit(m.admitted)
	}
}

// Awaits reports whether a request for a key that is not served should wait. position gives that of the key.
func (m *Machine) Awaits(position func(Placement) uint64) bool {
	at := position(m.placement)
	if m.hasLeft || m.isLeaving {
		return false
	}
	return m.owned.Contains(at) ||
		slices.ContainsFunc(m.peers, func(p *peer) bool { return p.in.expected.Contains(at) }) ||
		slices.ContainsFunc(m.cleanups, func(c *Cleanup) bool { return c.Reason != "" && c.Ranges.Contains(at) })
}

func (m *Machine) clear(c *Cleanup) *Cleanup {
	if c.isDone = len(c.Ranges) == 0; c.isDone {
		return c
	}
	m.cleanups = append(m.cleanups, c)
	return c
}

func (m *Machine) forget(keys Set) {
	if keys.overlaps(m.kept) {
		m.setLabels(m.labels.without(keys))
	}
}

func (m *Machine) drop(keys Set) {
	m.forget(keys)
	m.clear(&Cleanup{Keys: m.keys(keys)})
}

// reset holds keys that are not held. Spares keep their entries.
func (m *Machine) reset(keys Set, reason Reason) {
	spares, empty := keys.intersect(m.kept), keys.minus(m.kept)
	m.relabel(spares, func(l *Label) { l.IsHeld = true })
	m.reportConflict(spares)
	if len(empty) == 0 {
		return
	}
	m.keep(labelAll(empty, Label{Cut: m.tick(), IsHeld: true}))
	m.clear(&Cleanup{Keys: m.keys(empty), Reason: reason})
	if reason != NewGroup {
		m.stats.Resets++
	}
}

func (m *Machine) reportConflict(keys Set) {
	if len(keys) > 0 {
		m.stats.Conflicts++
		m.clear(&Cleanup{Keys: m.keys(keys), Reason: Conflict})
	}
}

func (m *Machine) startCleanups() {
	m.admit()
	cleanups := slices.Clone(m.cleanups)
	for i, c := range cleanups {
		isInTheWay := func(earlier *Cleanup) bool { return !earlier.isDone && earlier.Ranges.overlaps(c.Ranges) }
		if c.isStarted || slices.ContainsFunc(cleanups[:i], isInTheWay) || len(m.host.Busy(c.Ranges)) > 0 {
			continue
		}
		if c.isStarted, c.startedAt = true, m.now; c.onlyWaits {
			m.Cleared(c)
		} else {
			m.host.Clear(c)
		}
	}
}

// Cleared reports the end of a cleanup.
func (m *Machine) Cleared(c *Cleanup) {
	c.isDone = true
	m.cleanups = slices.DeleteFunc(m.cleanups, func(other *Cleanup) bool { return other == c })
	if c.Reason == NewGroup {
		m.hasJoined, m.isReady = true, true
	}
	if c.Ranges.overlaps(m.held) {
		m.admit()
	}
}

func (m *Machine) clearing() Set { return unite(m.cleanups, func(c *Cleanup) Set { return c.Ranges }) }
