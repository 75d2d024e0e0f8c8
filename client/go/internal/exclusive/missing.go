// SPDX-License-Identifier: MIT

package exclusive

// This file asks the other members for the keys that this one owns but does not hold, and resets the rest.

import (
	"slices"
	"time"
)

// maxQuestions bounds the unanswered questions. Each counts for a twentieth of the window at most, so that
// silent members cannot keep the others from being asked.
const maxQuestions = 32

type search struct {
	missing   []missing // an earlier element takes precedence
	given     []given
	currentAt time.Duration // when the view was last current; 0 if it never was
	askAt     time.Duration // no round starts before

	roundKeys  Set // empty between rounds
	asked      Set // those of them that are still due, and that nobody has claimed
	roundStart time.Duration
	roundPause time.Duration // grows while keys stay due
}

type missing struct {
	keys   Set
	reason Reason
	since  time.Duration
	delay  time.Duration // until they are due
}

// given has keys that have just moved on. A round could otherwise miss them at both members.
type given struct {
	keys Set
	at   time.Duration
}

// A question is one peer's part in a round.
type question struct {
	isNeeded, isAsked, isAnswered bool
	askedAt                       time.Duration
	after                         uint64 // only offers with greater numbers have it
}

func (q question) isOpen() bool { return q.isAsked && !q.isAnswered }

func (m *Machine) addMissing(keys Set, reason Reason, delay time.Duration) {
	m.missing = slices.Insert(m.missing, 0, missing{keys, reason, m.now, delay})
}

// lacking includes the keys in this member's transfers, because they may become spares.
func (m *Machine) lacking() Set { return m.owned.minus(m.held.minus(m.sending())) }

// findOrphans notes the new keys whose previous owners will not send them.
func (m *Machine) findOrphans(old *View) {
	for _, p := range old.Ring.split(m.lacking()) {
		// Two running processes cannot have one address.
		isPredecessor := p.ID == m.options.Self.ID && p.Name != m.options.Self && p.Addr == m.addr()
		switch {
		case m.view.find(p.Name).State == Failed:
			m.addMissing(p.keys, Crash, 0)
		case p.Version == NoHandover:
			m.addMissing(p.keys, NotExclusive, 0)
		case isPredecessor && old.IsCurrent && m.view.IsCurrent:
			m.addMissing(p.keys, Crash, m.limit/10) // it may have handed its keys over, and left a moment ago
		}
	}
}

func (m *Machine) restartSearch() {
	m.endRound()
	for i := range m.missing {
		m.missing[i].since = m.now
	}
}

// dueKeys brings the list of missing keys up to date.
func (m *Machine) dueKeys() (due Set) {
	rest := m.lacking()
	for i := range m.missing {
		g := &m.missing[i]
		g.keys = g.keys.intersect(rest)
		rest = rest.minus(g.keys)
		if m.isDue(g.since + g.delay) {
			due = due.union(g.keys)
		}
	}
	m.missing = append(m.missing, missing{rest, Timeout, m.now, m.limit})
	m.missing = slices.DeleteFunc(m.missing, func(g missing) bool { return len(g.keys) == 0 })
	if len(due) == 0 || !m.view.IsCurrent || m.isLeaving {
		return nil
	}
	return due.minus(m.expected()).minus(m.arriving()).minus(m.sending())
}

func (m *Machine) takeMissing() {
	m.given = slices.DeleteFunc(m.given, func(g given) bool { return m.now > g.at+m.limit })
	due := m.dueKeys()
	if len(m.roundKeys) > 0 {
		m.asked = m.asked.intersect(due)
		m.continueRound(due)
	}
	if due = due.minus(m.held); len(due) == 0 {
		m.roundPause = 0
	} else if len(m.roundKeys) == 0 && m.isDue(m.askAt) {
		m.roundKeys, m.asked = due, due
		m.roundPause = min(m.roundPause+m.interval/4, m.window)
		m.roundStart, m.askAt = m.now, m.now+m.roundPause
		m.continueRound(due)
	}
}

func (p *peer) mayHaveKeys() bool { return p.State == Running && !p.IsJoining }

func (m *Machine) continueRound(due Set) {
	hasSilent := false
	for _, p := range m.peers {
		q := &p.out.question
		isNeeded := p.mayHaveKeys() && p.Version == Version2
		if q.isNeeded && !q.isAnswered && !isNeeded { // it may have passed keys to a member that has answered
			m.asked = nil
		}
		q.isNeeded = isNeeded
		hasSilent = hasSilent || isNeeded && !q.isAnswered
	}
	isLate := m.isDue(m.roundStart + m.window)
	if isLate || !hasSilent {
		m.resetUnclaimed(hasSilent)
	}
	// A late round goes on unless other keys wait for the next one, so that an overloaded group gets no further load.
	if len(m.asked) == 0 || isLate && !m.roundKeys.covers(due) || m.isDue(m.roundStart+m.limit) {
		m.endRound()
		return
	}
	m.ask()
}

func (m *Machine) resetUnclaimed(hasSilent bool) {
	for _, g := range m.missing {
		keys := g.keys.intersect(m.asked)
		if len(keys) == 0 || hasSilent && (g.reason == Timeout || !m.isDue(g.since+m.limit)) {
			continue
		}
		m.asked = m.asked.minus(keys)
		m.reset(keys, g.reason)
	}
}

func (m *Machine) ask() {
	count := 0
	for _, p := range m.peers {
		q := &p.out.question
		if q.isNeeded && !q.isAsked && count < maxQuestions {
			q.isAsked, q.askedAt, q.after, p.out.offerAt = true, m.now, m.number, 0
		}
		if q.isOpen() && !m.isDue(q.askedAt+m.window/20) {
			count++
		}
	}
}

func (m *Machine) endRound() {
	m.roundKeys, m.asked = nil, nil
	for _, p := range m.peers {
		p.out.question = question{}
	}
}

func (m *Machine) takeClaims(p *peer, t *Ticket) {
	q := &p.out.question
	if q.isOpen() && t.Number > q.after {
		q.isAnswered = true
		if uint64((m.now - m.roundStart).Milliseconds()) >= t.Coverage { // it may have passed keys on during the round
			m.asked = nil
		}
	}
	// A late claim counts too, so that a slow holder is not taken for a silent one.
	m.asked = m.asked.minus(t.Claimed)
	for _, g := range slices.Clone(m.missing) {
		if keys := g.keys.intersect(t.Claimed); len(keys) > 0 && g.reason != Timeout {
			m.addMissing(keys, g.reason, 0)
		}
	}
}

// claim returns those of the keys that another member must not reset. That includes the keys of this member's
// own round, so that two members with different rings do not both reset them.
func (m *Machine) claim(keys Set) (claimed Set, coverage uint64) {
	if len(keys) == 0 {
		return nil, 0
	}
	claimed, age := unite([]Set{m.kept, m.arriving(), m.asked}, keys.intersect), m.limit
	for _, g := range m.given {
		if m.now-g.at <= m.window {
			claimed = claimed.union(keys.intersect(g.keys))
		} else if g.keys.overlaps(keys) {
			age = min(age, m.now-g.at)
		}
	}
	return claimed, uint64(age.Milliseconds())
}

func (m *Machine) dropGiven(keys Set) {
	m.drop(keys)
	m.given = append(m.given, given{keys, m.now})
}
