// SPDX-License-Identifier: MIT

package exclusive

// This file recovers missing keys: those that this member owns, but that are not authoritative here.
//
//	         nobody offers it in time        a round starts               all peers have answered
//	missing -------------------------> due ----------------> unclaimed --------------------------> reset
//	                                    ^                        |
//	                                    +------------------------+
//	                              a peer claims it, or the round has become invalid
//
// A reset makes a key authoritative. It starts empty, unless it is in doubt here, and then keeps its entries.
//
// In a round, the member asks each peer that may have the keys: see steady.go. The peers answer at different
// times, so a key could escape by moving from one that has not answered to one that has.
// A round in which that was possible is invalid.

import (
	"slices"
	"time"
)

// maxOpenQuestions bounds the unanswered questions. Each counts for at most a twentieth of the silence timeout,
// so that silent peers cannot keep the others from being asked.
const maxOpenQuestions = 32

type recovery struct {
	// If a key is in several elements of missing, the first one counts.
	missing      []missingKeys
	recentlySent []sentKeys
	// viewCurrentAt is when the view was last current, or 0 if it never was.
	viewCurrentAt time.Duration
	// steadySince is when this member's points last changed, or when it may last have missed a move of keys.
	steadySince time.Duration
	// reportWaitAt is when keys will have waited for a current view for the timeout. It is 0 while none wait.
	reportWaitAt time.Duration
	// hasReportedWait says that such a wait has been logged since the view was last current.
	hasReportedWait bool

	// roundKeys were due when the present round started. The set is empty between rounds.
	roundKeys Set
	// unclaimedKeys are the keys of the round that are still due, and that no peer has claimed.
	unclaimedKeys  Set
	roundStartedAt time.Duration
	nextRoundAt    time.Duration
	// roundBackoff is the least time from one round to the next. It grows while keys stay due.
	roundBackoff time.Duration
}

// missingKeys become due when they have been missing for their delay.
type missingKeys struct {
	keys   Set
	reason Reason
	since  time.Duration
	delay  time.Duration
}

// sentKeys have just moved to another member. A peer's round could otherwise miss them at both members.
type sentKeys struct {
	keys Set
	at   time.Duration
}

type questionState uint8

const (
	questionUnasked questionState = iota
	questionOpen
	questionAnswered
)

// A question is one peer's part in a round.
type question struct {
	// isNeeded says that the round needs the peer's answer.
	isNeeded bool
	state    questionState
	askedAt  time.Duration
	// Only the offers with a number above askedAfter carry the question.
	askedAfter uint64
}

func (q question) isOutstanding() bool { return q.isNeeded && q.state != questionAnswered }

// addMissing replaces the reason and the timer of keys.
func (m *Machine) addMissing(keys Set, reason Reason, delay time.Duration) {
	m.missing = slices.Insert(m.missing, 0, missingKeys{keys: keys, reason: reason, since: m.now, delay: delay})
}

// allMissingKeys includes the owned keys in this member's transfers, because those may end up in doubt.
func (m *Machine) allMissingKeys() Set { return m.owned.minus(m.authoritative.minus(m.sendingKeys())) }

// findOrphans finds the missing keys whose previous owners will not send them, and makes them due early.
func (m *Machine) findOrphans(previous *View) {
	for _, part := range previous.Ring.splitByOwner(m.allMissingKeys()) {
		owner := part.owner
		// Two running processes cannot have one address, so a predecessor has ended.
		isPredecessor := owner.ID == m.options.Self.ID && owner.Name != m.options.Self && owner.Addr == m.ownAddr()
		switch {
		case m.view.find(owner.Name).State == Failed:
			m.addMissing(part.keys, Crash, 0)
		case owner.Version == NoHandover:
			m.addMissing(part.keys, NotExclusive, 0)
		case isPredecessor && previous.IsCurrent && m.view.IsCurrent:
			// The predecessor may have handed its keys over a moment ago, so their receivers get time to offer them.
			m.addMissing(part.keys, Crash, m.timeout/10)
		}
	}
}

func (m *Machine) restartRecovery() {
	m.endRound()
	for i := range m.missing {
		m.missing[i].since = m.now
	}
}

func (m *Machine) recoverMissingKeys() {
	m.recentlySent = slices.DeleteFunc(m.recentlySent, func(sent sentKeys) bool { return m.now > sent.at+m.timeout })
	m.checkSteadiness()
	m.reportWaitForMajority()
	due := m.updateMissingKeys()
	// This condition only saves work: between rounds no key is unclaimed, so none could be reset or asked for.
	if len(m.roundKeys) > 0 {
		m.unclaimedKeys = m.unclaimedKeys.intersect(due)
		m.continueRound(due)
	}
	stillDue := due.minus(m.authoritative)
	if len(stillDue) == 0 {
		m.roundBackoff = 0
	} else if len(m.roundKeys) == 0 && m.isDue(m.nextRoundAt) {
		m.startRound(stillDue)
	}
}

// updateMissingKeys brings the list of missing keys up to date, and returns those that are due.
func (m *Machine) updateMissingKeys() (due Set) {
	unlisted := m.allMissingKeys()
	for i := range m.missing {
		missing := &m.missing[i]
		missing.keys = missing.keys.intersect(unlisted)
		unlisted = unlisted.minus(missing.keys)
		if m.isDue(missing.since + missing.delay) {
			due = due.union(missing.keys)
		}
	}
	m.missing = append(m.missing, missingKeys{keys: unlisted, reason: Timeout, since: m.now, delay: m.timeout})
	m.missing = slices.DeleteFunc(m.missing, func(missing missingKeys) bool { return len(missing.keys) == 0 })
	// The check for an empty set only saves work, because the result would be empty anyway.
	if len(due) == 0 || !m.view.IsCurrent || m.isLeaving {
		return nil
	}
	return m.withoutMovingKeys(due)
}

func (m *Machine) withoutMovingKeys(keys Set) Set {
	return keys.minus(m.expectedKeys()).minus(m.arrivingKeys()).minus(m.sendingKeys())
}

// reportWaitForMajority logs once in each outage that keys wait. In a current view they would be due by then.
func (m *Machine) reportWaitForMajority() {
	if m.view.IsCurrent {
		m.reportWaitAt = 0
		m.hasReportedWait = false
		return
	}
	keys := m.keysAwaitingReset()
	if len(keys) == 0 {
		m.reportWaitAt = 0
		return
	}
	if m.reportWaitAt == 0 {
		m.reportWaitAt = m.now + m.timeout
	}
	if !m.hasReportedWait && m.isDue(m.reportWaitAt) {
		m.hasReportedWait = true
		m.host.Log(AwaitsMajority, Member{}, keys)
	}
}

// keysAwaitingReset returns the missing keys that nobody offers, or all keys if the group has yet to be bootstrapped.
func (m *Machine) keysAwaitingReset() Set {
	if m.isLeaving {
		return nil
	}
	if m.phase() == phaseStarting && m.view.find(m.options.Self).State == Running {
		return All
	}
	return m.withoutMovingKeys(m.allMissingKeys())
}

func (m *Machine) startRound(due Set) {
	m.roundKeys = due
	m.unclaimedKeys = due
	m.roundStartedAt = m.now
	m.roundBackoff = min(m.roundBackoff+m.retryInterval/4, m.silenceTimeout)
	m.nextRoundAt = m.now + m.roundBackoff
	m.continueRound(due)
}

func (m *Machine) continueRound(due Set) {
	m.updateNeededPeers()
	lacksAnswers := slices.ContainsFunc(m.peers, func(p *peer) bool { return p.out.question.isOutstanding() })
	isLate := m.isDue(m.roundStartedAt + m.silenceTimeout)
	if isLate || !lacksAnswers {
		m.resetUnclaimedKeys(lacksAnswers)
	}
	// A late round goes on unless other keys wait for the next one, so that an overloaded group gets no further load.
	holdsUpOtherKeys := isLate && !m.roundKeys.covers(due)
	if len(m.unclaimedKeys) == 0 || holdsUpOtherKeys || m.isDue(m.roundStartedAt+m.timeout) {
		m.endRound()
		return
	}
	m.askPeers()
}

func (m *Machine) updateNeededPeers() {
	isAfterCrash := m.isRoundAfterCrash()
	for _, p := range m.peers {
		maySkip := isAfterCrash && !p.out.question.isNeeded && m.isSteadyWith(p)
		isNeeded := p.mayHaveKeys() && p.Version == Version2 && !maySkip
		// A peer that departs without having answered may have passed keys to one that has answered.
		if p.out.question.isOutstanding() && !isNeeded {
			m.invalidateRound()
		}
		p.out.question.isNeeded = isNeeded
	}
}

// invalidateRound keeps the round from resetting any key. The keys stay due for the next round.
func (m *Machine) invalidateRound() { m.unclaimedKeys = nil }

func (m *Machine) resetUnclaimedKeys(hasSilentPeer bool) {
	for _, missing := range m.missing {
		keys := missing.keys.intersect(m.unclaimedKeys)
		// This condition only saves work, because a reset of no keys has no effect.
		if len(keys) == 0 {
			continue
		}
		if hasSilentPeer && !m.mayIgnoreSilentPeers(missing) {
			continue
		}
		m.unclaimedKeys = m.unclaimedKeys.minus(keys)
		m.reset(keys, missing.reason)
	}
}

// mayIgnoreSilentPeers is never true for the reason Timeout, because nothing then suggests that the entries are gone.
// Nor is it true while a silent peer shows keys to hand over, because those may be the missing ones.
func (m *Machine) mayIgnoreSilentPeers(missing missingKeys) bool {
	isSilentHolder := func(p *peer) bool { return p.out.question.isOutstanding() && !p.IsAtRest }
	if missing.reason == Timeout || slices.ContainsFunc(m.peers, isSilentHolder) {
		return false
	}
	return m.isDue(missing.since + m.timeout)
}

// askPeers opens further questions, which the next offers carry.
func (m *Machine) askPeers() {
	openCount := 0
	for _, p := range m.peers {
		q := &p.out.question
		if q.isNeeded && q.state == questionUnasked && openCount < maxOpenQuestions {
			q.state = questionOpen
			q.askedAt = m.now
			q.askedAfter = m.lastMessageNumber
			p.out.nextOfferAt = 0
		}
		if q.state == questionOpen && !m.isDue(q.askedAt+m.silenceTimeout/20) {
			openCount++
		}
	}
}

func (m *Machine) endRound() {
	m.roundKeys = nil
	m.unclaimedKeys = nil
	for _, p := range m.peers {
		p.out.question = question{}
	}
}

func (m *Machine) handleClaims(p *peer, answer *Envelope) {
	q := &p.out.question
	if q.state == questionOpen && answer.Number > q.askedAfter {
		q.state = questionAnswered
		// Unless the answer covers the whole round, the peer may have passed keys to one that had answered already.
		roundMillis := uint64((m.now - m.roundStartedAt).Milliseconds())
		if roundMillis >= answer.CoverageMillis {
			m.invalidateRound()
		}
	}
	// A claim from an earlier round counts too, and restarts the timers, so that a slow peer is not taken for a silent one.
	m.unclaimedKeys = m.unclaimedKeys.minus(answer.ClaimedKeys)
	for _, missing := range slices.Clone(m.missing) {
		claimed := missing.keys.intersect(answer.ClaimedKeys)
		// The check for an empty set only saves work, because updateMissingKeys deletes the elements without keys.
		if len(claimed) > 0 && missing.reason != Timeout {
			m.addMissing(claimed, missing.reason, 0)
		}
	}
}

// claim returns those of the asked keys that a peer must not reset, and for how long this member has had none of
// the others. It also claims the keys of its own round, so that two members with different rings do not both reset them.
func (m *Machine) claim(asked Set) (claimed Set, coverageMillis uint64) {
	if len(asked) == 0 {
		return nil, 0
	}
	claimed = unionOf([]Set{m.stored, m.arrivingKeys(), m.unclaimedKeys}, asked.intersect)
	coverage := m.timeout
	for _, sent := range m.recentlySent {
		age := m.now - sent.at
		if age <= m.silenceTimeout {
			claimed = claimed.union(asked.intersect(sent.keys))
		} else if sent.keys.overlaps(asked) {
			coverage = min(coverage, age)
		}
	}
	return claimed, uint64(coverage.Milliseconds())
}

// dropSentKeys drops keys that have moved to a peer, and remembers them for claim.
func (m *Machine) dropSentKeys(keys Set) {
	m.drop(keys)
	m.recentlySent = append(m.recentlySent, sentKeys{keys: keys, at: m.now})
}
