// SPDX-License-Identifier: MIT

package exclusive

// This file receives messages. The host takes a transfer or a sample through these calls:
//
//	Begin --> wait for IsReady --> for each entry: Wants and Installed, or Skip --> End
//
// The keys of a transfer become stored only in End, and only if the message has had its end mark.

import (
	"slices"
	"time"
)

// MaxFailedKeys bounds the keys that a transfer leaves out because of their entries. With more, nothing is
// taken, because each such key splits a range.
const MaxFailedKeys = 1024

const toleratedSkewMicros = 5_000_000

// An Arrival is a transfer or a sample whose entries are being installed.
type Arrival struct {
	kind   Kind
	sender *peer
	number uint64
	// wantedKeys are the keys whose entries are installed.
	wantedKeys Set
	// cleanup drops the old entries of the wanted keys.
	cleanup *Cleanup

	// Only a transfer has labels. For the supersededKeys, this member's own entries win, and the arriving
	// ones are ignored. For the conflictingKeys, the winner may lack writes that the loser has.
	labels          Labels
	supersededKeys  Set
	conflictingKeys Set

	failedPositions     map[uint64]bool
	hasInstalledEntries bool
	hasInstallError     bool

	// isReading says that the host waits for the network, and not for the application.
	isReading      bool
	lastProgressAt time.Duration
	isCanceled     bool
}

// IsReady reports whether the old entries are gone. Wait for that before Wants and End.
func (a *Arrival) IsReady() bool { return a.cleanup.isDone || a.isCanceled }

// Wants reports whether an entry should be installed. No cleanup may run between this call and the installation.
func (a *Arrival) Wants(position uint64) bool {
	if a.isCanceled || len(a.failedPositions) > MaxFailedKeys {
		return false
	}
	return !a.failedPositions[position] && a.wantedKeys.Contains(position)
}

// Installed reports the result for a wanted entry.
func (a *Arrival) Installed(now time.Duration, position uint64, isStored bool) {
	a.lastProgressAt = now
	if isStored {
		a.hasInstalledEntries = true
		return
	}
	a.failedPositions[position] = true
	a.hasInstallError = true
}

// Skip reports the mark of an oversized entry, whose key then stays with the sender.
func (a *Arrival) Skip(position uint64) {
	if a.kind == Transfer && a.Wants(position) {
		a.failedPositions[position] = true
	}
}

// Reading reports that the host begins or ceases to wait for the next bytes.
func (a *Arrival) Reading(now time.Duration, isReading bool) {
	a.lastProgressAt = now
	a.isReading = isReading
}

// arrivingKeys returns the keys whose entries are being installed from transfers.
func (m *Machine) arrivingKeys() Set {
	return unionOf(m.arrivals, func(a *Arrival) Set {
		if a.kind != Transfer {
			return nil
		}
		return a.wantedKeys
	})
}

// ClockSkew returns by how many seconds the time in a message is ahead, or 0 if that deserves no warning. Call it
// before Begin. An earlier time proves nothing, because the message may have been delayed. Nor does a time that this
// member has seen already, because the members keep passing it on after the wrong clock has been corrected.
func (m *Machine) ClockSkew(e *Envelope) (seconds uint64) {
	wallClock := m.host.Clock()
	if e.Timestamp <= max(wallClock, m.logicalClock)+toleratedSkewMicros {
		return 0
	}
	return (e.Timestamp - wallClock) / 1e6
}

// Begin handles the envelope of an authentic message. For an offer or an answer, call it only after the end mark.
// It returns either an arrival, for which the caller must call End, or nil and the reply.
func (m *Machine) Begin(now time.Duration, e *Envelope) (*Arrival, Reply) {
	m.advance(now)
	switch {
	case e.Group != m.options.Group || e.Sender == m.options.Self:
		return nil, Invalid
	case e.Receiver != m.options.Self || m.hasLeft:
		return nil, Gone
	case e.Placement != m.placement:
		return nil, Retry
	}
	p := m.ensurePeer(e.Sender)
	p.Version = Version2
	p.lastSeenAt = now
	p.hasSentMessage = true
	m.hasReceivedMessage = true
	if e.IsLeaving {
		p.isLeaving = true
	}
	m.logicalClock = max(m.logicalClock, e.Timestamp)

	switch {
	case e.Kind == Offer:
		return nil, m.handleOffer(p, e)
	case e.Kind == Answer:
		return nil, m.handleAnswer(p, e)
	case !m.mayBeginEntries(p, e):
		return nil, Gone
	case e.Kind == Transfer:
		return m.beginTransfer(p, e), OK
	}
	return m.beginSample(p, e), OK
}

func (m *Machine) mayBeginEntries(p *peer, e *Envelope) bool {
	isFresh := e.EchoedNonce == p.ownNonce && e.Number > p.in.fencedThrough
	if !isFresh {
		return false
	}
	if e.Kind == Sample {
		return m.isOnTrial
	}
	return len(p.in.expectedKeys) > 0 && m.now >= m.receiveAgainAt
}

func (m *Machine) beginTransfer(p *peer, e *Envelope) *Arrival {
	m.cancelArrivalFrom(p)

	// This member may have some of the keys too. Their labels can be compared only while no request changes
	// them, so they are stopped. Those that are still busy stay stopped until the sender tries them again.
	p.in.stoppedKeys = p.in.stoppedKeys.union(e.Ranges.intersect(m.authoritative))
	m.updateServedKeys()
	unavailable := m.host.Busy(e.Ranges).union(m.sendingKeys()).union(m.arrivingKeys())
	m.applyUses()
	labels := e.Labels.without(unavailable)
	p.in.stoppedKeys = p.in.stoppedKeys.minus(labels.keys())

	superseded, conflicting := m.compareLabels(labels)
	a := m.addArrival(p, e, labels.keys().minus(superseded))
	a.labels = labels
	a.supersededKeys = superseded
	a.conflictingKeys = conflicting
	return a
}

// compareLabels returns the arriving keys that lose against the member's own, and those whose winner may lack writes.
func (m *Machine) compareLabels(labels Labels) (superseded, conflicting Set) {
	m.labels.eachOverlap(labels, func(r Range, own, arriving Label) {
		hasAllWrites := arriving.includes(own)
		if !arriving.supersedes(own) {
			superseded = superseded.Add(r)
			hasAllWrites = own.includes(arriving)
		}
		if !hasAllWrites {
			conflicting = conflicting.Add(r)
		}
	})
	return superseded, conflicting
}

func (m *Machine) beginSample(p *peer, e *Envelope) *Arrival {
	m.cancelArrivalFrom(p)
	if p == m.sampleSource {
		m.hasSampleBegun = true
	}
	inUse := m.stored.union(m.arrivingKeys()).union(m.host.Busy(e.Ranges))
	return m.addArrival(p, e, e.Ranges.minus(inUse))
}

// addArrival drops what the member has for the wanted keys, to make room for their entries.
func (m *Machine) addArrival(p *peer, e *Envelope, wanted Set) *Arrival {
	m.removeFromSamples(wanted)
	cleanup := m.drop(wanted)
	a := &Arrival{
		kind:            e.Kind,
		sender:          p,
		number:          e.Number,
		wantedKeys:      wanted,
		cleanup:         cleanup,
		failedPositions: map[uint64]bool{},
		lastProgressAt:  m.now,
	}
	m.arrivals = append(m.arrivals, a)
	p.in.arrival = a
	p.in.fencedThrough = e.Number
	return a
}

// removeFromSamples keeps the arriving samples from installing or dropping the entries of keys.
func (m *Machine) removeFromSamples(keys Set) {
	for _, a := range m.arrivals {
		if a.kind == Sample {
			a.wantedKeys = a.wantedKeys.minus(keys)
		}
	}
}

// End reports that an arriving message has ended, with or without its end mark. It returns the reply.
func (m *Machine) End(now time.Duration, a *Arrival, hasEndMark bool) Reply {
	m.advance(now)
	if a.isCanceled {
		return Retry
	}
	if a.hasInstallError {
		m.reportInstallError(a)
	}
	isFailedSample := a.kind == Sample && a.hasInstallError
	if !hasEndMark || isFailedSample {
		m.cancelArrivalFrom(a.sender)
		return Retry
	}
	if a.kind == Transfer {
		m.commitTransfer(a)
		return OK
	}
	m.finishArrival(a, nil)
	m.handleSample(a.sender, a.hasInstalledEntries)
	return OK
}

// commitTransfer takes the keys of a complete transfer, and serves them before the sender learns of that.
func (m *Machine) commitTransfer(a *Arrival) {
	// A member that has not joined yet may be a broken deployment, so it takes all keys or none.
	mayBeBroken := a.hasInstallError && !m.hasJoined
	if mayBeBroken || len(a.failedPositions) > MaxFailedKeys {
		m.finishArrival(a, nil)
		return
	}
	installed := a.wantedKeys.minus(SetOf(a.failedPositions))
	m.store(a.labels.within(installed))
	if a.sender.hasDeparted() {
		// The sender's lease has ended, so a third member may have reset these keys.
		m.noteAbsence()
	}

	// Superseded keys count as taken, so that the sender drops them. But if the winning entries have moved
	// on meanwhile, this member cannot report their conflict, and so the losing ones stay with the sender.
	stillHere := m.stored.minus(m.sendingKeys())
	unreportable := a.conflictingKeys.minus(stillHere)
	taken := installed.union(a.supersededKeys.minus(unreportable))
	m.finishArrival(a, taken)
	if len(taken) > 0 {
		m.hasJoined = true
		m.stats.Received++
		m.host.Log(Received, a.sender.Member, taken)
	}
	m.updateServedKeys()
}

// finishArrival removes an arrival, drops the entries of the keys that are not taken, and records the outcome.
func (m *Machine) finishArrival(a *Arrival, taken Set) {
	m.arrivals = slices.DeleteFunc(m.arrivals, func(other *Arrival) bool { return other == a })
	// A superseded key that is not taken has lost nothing yet, and its message may be long outdated.
	unchanged := a.supersededKeys.minus(taken)
	m.reportConflict(a.conflictingKeys.minus(unchanged))
	m.drop(a.wantedKeys.minus(taken))

	in := &a.sender.in
	in.arrival = nil
	if a.kind == Transfer {
		in.lastOutcome = outcome{transferNumber: a.number, takenKeys: taken}
		in.expectedKeys = in.expectedKeys.minus(taken)
	}
}

// hasStalled gives the application more time than the network. In both cases the sender gets its keys back.
func (m *Machine) hasStalled(a *Arrival) bool {
	if a.isReading {
		return m.isDue(a.lastProgressAt + m.timeout)
	}
	return m.isDue(a.lastProgressAt + giveUpTimeouts*m.timeout)
}

// cancelArrivals ends the matching arrivals, and takes nothing from them.
func (m *Machine) cancelArrivals(matches func(*Arrival) bool) {
	for _, a := range slices.Clone(m.arrivals) {
		if matches(a) {
			a.isCanceled = true
			m.finishArrival(a, nil)
		}
	}
}

func (m *Machine) cancelArrivalFrom(p *peer) {
	m.cancelArrivals(func(a *Arrival) bool { return a == p.in.arrival })
}
