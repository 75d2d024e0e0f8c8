// SPDX-License-Identifier: MIT

// Package exclusive has the rules and the messages of docs/reference/exclusive-handover.md.
//
// A [Machine] is one member. It has no sockets, clocks or goroutines: its caller reports events, one at a
// time, and calls [Machine.Step] after each. The machine acts through a [Host]. A time is the duration since
// any fixed moment.
package exclusive

import (
	"math"
	"slices"
	"strconv"
	"time"

	"regfast/internal/lifecycle"
)

const (
	foundingDelay = time.Second     // lets members that start together see each other
	returnDelay   = 3 * time.Second // lets running members register again
)

// StatusEmpty is the status of a member that neither holds nor expects keys.
const StatusEmpty = "empty"

// A Host acts for a machine. Its methods neither block nor call the machine.
type Host interface {
	// Hold admits requests for exactly these keys from now on.
	Hold(Keys)
	// Busy returns those of the positions that have admitted requests. Step is due when one finishes.
	Busy(Set) Set
	// Note starts to note the requests that finish in an empty bitmap, or ends that.
	Note(isOn bool)
	// Noted returns a copy of that bitmap.
	Noted() *Bitmap
	// Send starts to send a message. The host calls Replied afterwards.
	Send(*Message)
	// Abort ends a message. It must get no end mark unless its entries have been packed already.
	Abort(*Message)
	// Clear starts a cleanup. The host calls Cleared afterwards.
	Clear(*Cleanup)
	// Gave reports that keys have been given up. problem is empty if the receiver has installed them.
	Gave(receiver Member, keys Set, problem string)
}

// A Reason says why keys start empty.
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

// A Cleanup drops the entries of keys, and then resets them if it has a reason. It starts when their
// requests have finished, and so have all earlier cleanups of these keys.
type Cleanup struct {
	Keys
	Reason Reason

	holds        Set  // afterwards
	keepsEntries bool // it only waits for the requests
	isOverdue    bool // the request of its one key has outlasted a transfer
	isStarted    bool
	isDone       bool
}

// A Machine has the state of one member.
type Machine struct {
	host  Host
	group string
	self  Name
	limit time.Duration

	now, wake time.Duration
	view      View
	owned     Set // by the view
	placement Placement
	hasRing   bool          // a ring has set the placement
	foundAt   time.Duration // 0 unless the member is listed as healthy in a current view
	foundIn   time.Duration // from then on
	isFounder bool
	isFounded bool
	hasLeft   bool

	held     Set
	cleanups []*Cleanup
	missing  []missing

	number    uint64
	receivers []*receiver
	isNoting  bool

	senders  []*sender
	arrivals []*Arrival // including the complete copies
}

// New returns a member that holds nothing.
func New(host Host, group string, self Name, limit time.Duration) *Machine {
	return &Machine{host: host, group: group, self: self, limit: limit, foundIn: foundingDelay}
}

// ExpectReturns reports that a registry cannot tell yet whether the group has members.
func (m *Machine) ExpectReturns() { m.foundIn = returnDelay }

// Observe reports what the watch shows, once it has a copy.
func (m *Machine) Observe(view View) {
	if m.hasLeft {
		return
	}
	old := m.view
	m.view = view
	isFounding := func(o Member) bool { return o.Name != m.self && o.State == Running && !o.IsJoining }
	m.isFounded = m.isFounded || slices.ContainsFunc(view.Members, isFounding)
	if view.Ring == old.Ring {
		return
	}
	m.owned = view.Ring.keysOf(m.self)
	if view.Ring == nil {
		return
	}
	if view.Ring.Placement != m.placement {
		m.changePlacement()
	} else {
		m.findOrphans(&old)
	}
	m.hasRing = true
}

// changePlacement handles a ring in which the positions stand for other keys.
func (m *Machine) changePlacement() {
	holdsAll := m.held.union(m.resetting()).covers(All)
	m.abandon("the placement has changed")
	m.placement, m.missing = m.view.Ring.Placement, nil
	m.hold(nil)
	switch {
	case holdsAll:
		m.clear(&Cleanup{Keys: m.keys(All), holds: All, keepsEntries: true})
	case m.hasRing:
		m.drop(All)
		// Members that have not seen the change yet still acknowledge writes.
		m.missing = []missing{{m.owned, NewPlacement, m.now + m.limit/5}}
	}
}

// abandon stops all keys, and ends the messages in both directions.
func (m *Machine) abandon(problem string) {
	for _, r := range m.receivers {
		m.abort(r)
		if r.transfer != nil {
			m.endTransfer(r, problem)
		}
	}
	m.cancel(func(*Arrival) bool { return true })
	for _, s := range m.senders {
		s.expected = nil
	}
	for _, c := range m.cleanups {
		c.holds = nil
	}
	m.stop(All)
}

// Step applies the rules, and returns the time at which it is due again.
func (m *Machine) Step(now time.Duration) time.Duration {
	m.advance(now)
	m.wake = now + m.limit/20
	if m.hasLeft {
		return m.wake
	}
	m.found()
	m.expire()
	m.startCleanups() // before giving, because one may end at once
	m.give()
	m.takeMissing()
	m.startCleanups()
	return m.wake
}

// advance restarts the timers that count only while the member runs and follows its group.
func (m *Machine) advance(now time.Duration) {
	wasPaused := now-m.now > m.limit/5
	for _, r := range m.receivers {
		if t := r.transfer; t != nil && wasPaused { // so were its requests
			t.idleBy = max(t.idleBy, now+m.limit/5)
		}
	}
	if wasPaused || !m.view.IsCurrent {
		m.foundAt = 0
		m.missing = slices.DeleteFunc(m.missing, func(g missing) bool { return g.reason == Timeout })
	}
	m.now = now
}

// isDue reports whether a time has come, and otherwise asks for a step then.
func (m *Machine) isDue(at time.Duration) bool {
	if at > m.now {
		m.wake = min(m.wake, at)
	}
	return at <= m.now
}

func (m *Machine) found() {
	if m.isFounded || m.isFounder {
		return
	}
	isCandidate := func(o Member) bool { return o.State == Running && o.IsHealthy }
	if !m.view.IsCurrent || !isCandidate(m.view.find(m.self)) {
		m.foundAt = 0
		return
	}
	if m.foundAt == 0 {
		m.foundAt = m.now + m.foundIn
	}
	if m.isDue(m.foundAt) && m.view.Members[slices.IndexFunc(m.view.Members, isCandidate)].Name == m.self {
		m.isFounder = true
		m.reset(All, NewGroup)
	}
}

func (m *Machine) keys(ranges Set) Keys { return Keys{Placement: m.placement, Ranges: ranges} }

func (m *Machine) hold(keys Set) {
	m.held = keys
	m.host.Hold(m.keys(keys))
}

func (m *Machine) stop(keys Set) {
	m.hold(m.held.minus(keys))
	for _, r := range m.receivers {
		r.copy.keys = r.copy.keys.minus(keys)
	}
}

func (m *Machine) clear(c *Cleanup) *Cleanup {
	if c.isDone = len(c.Ranges) == 0; !c.isDone {
		m.cleanups = append(m.cleanups, c)
	}
	return c
}

func (m *Machine) drop(keys Set) *Cleanup { return m.clear(&Cleanup{Keys: m.keys(keys)}) }

func (m *Machine) reset(keys Set, reason Reason) {
	if len(keys) == 0 {
		return
	}
	m.stop(keys)
	m.takeFromCopies(keys)
	for _, c := range m.cleanups {
		c.holds = c.holds.minus(keys)
	}
	m.clear(&Cleanup{Keys: m.keys(keys), Reason: reason, holds: keys})
}

func (m *Machine) startCleanups() {
	var earlier Set
	for _, c := range slices.Clone(m.cleanups) {
		if !c.isStarted && !c.Ranges.overlaps(earlier) && len(m.host.Busy(c.Ranges)) == 0 {
			if c.isStarted = true; c.keepsEntries {
				m.Cleared(c)
				continue
			}
			m.host.Clear(c)
		}
		earlier = earlier.union(c.Ranges)
	}
}

// Cleared reports the end of a cleanup.
func (m *Machine) Cleared(c *Cleanup) {
	c.isDone = true
	m.cleanups = slices.DeleteFunc(m.cleanups, func(other *Cleanup) bool { return other == c })
	if len(c.holds) > 0 {
		m.hold(m.held.union(c.holds))
	}
	m.isFounded = m.isFounded || c.Reason == NewGroup
}

// unite returns the union of a set for each item.
func unite[T any](items []T, keysOf func(T) Set) (keys Set) {
	for _, item := range items {
		keys = keys.union(keysOf(item))
	}
	return keys
}

func (m *Machine) resetting() Set { return unite(m.cleanups, func(c *Cleanup) Set { return c.holds }) }
func (m *Machine) clearing() Set  { return unite(m.cleanups, func(c *Cleanup) Set { return c.Ranges }) }

// overdue returns the keys that were left out of a transfer, and whose requests still run.
func (m *Machine) overdue() Set {
	return unite(m.cleanups, func(c *Cleanup) Set {
		if !c.isOverdue || c.isStarted {
			return nil
		}
		return c.Ranges
	})
}

// Transfers answers the questions of the member's lifecycle. Checking the copies walks the whole next ring,
// so that is done only while the member announces a weight.
func (m *Machine) Transfers(isAnnouncing bool) lifecycle.Transfers {
	return lifecycle.Transfers{
		HasCopies: isAnnouncing && m.hasCopies(), IsFounded: m.isFounded, HasKeys: !m.canLeave(), Status: m.status(),
	}
}

// Awaits reports whether a request for a key that is not held should wait. position gives that of the key.
func (m *Machine) Awaits(position func(Placement) uint64) bool {
	p := position(m.placement)
	return !m.hasLeft && (m.owned.Contains(p) ||
		slices.ContainsFunc(m.senders, func(s *sender) bool { return s.expected.Contains(p) }) ||
		slices.ContainsFunc(m.cleanups, func(c *Cleanup) bool { return c.holds.Contains(p) }))
}

// isBusy reports whether keys are on their way to or from the member.
func (m *Machine) isBusy() bool {
	return len(m.expected())+len(m.arriving(Transfer))+len(m.resetting()) > 0 ||
		slices.ContainsFunc(m.receivers, func(r *receiver) bool { return r.transfer != nil })
}

// IsSettled reports whether the member holds exactly the keys that it owns, and no others are on their way.
func (m *Machine) IsSettled() bool { return !m.isBusy() && slices.Equal(m.held, m.owned) }

// status returns the value of the metadata for a member that has taken its weight.
func (m *Machine) status() string {
	if len(m.held) == 0 && !m.isBusy() {
		return StatusEmpty
	}
	share := m.held.minus(m.owned).union(m.sending()).Share()
	return strconv.FormatFloat(math.Ceil(share*1e4)/1e4, 'f', -1, 64)
}

// canLeave reports whether no keys count any more.
func (m *Machine) canLeave() bool {
	isSuccessor := func(o Member) bool { return o.Name != m.self && o.State == Running && o.IsHealthy && o.IsJoining }
	hasEnded := m.view.Ring == nil && !slices.ContainsFunc(m.view.Members, isSuccessor)
	return m.hasLeft || !m.isBusy() && (len(m.held) == 0 || hasEnded)
}

// Leave ends the member. It admits no request, and takes no message from now on.
func (m *Machine) Leave() {
	m.abandon("this member has left")
	m.hasLeft = true
}
