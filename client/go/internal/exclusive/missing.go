// SPDX-License-Identifier: MIT

package exclusive

import (
	"slices"
	"time"
)

// missing has keys that the member owns but does not hold, and will reset at a time.
type missing struct {
	keys   Set
	reason Reason
	at     time.Duration
}

// findOrphans notes the new keys whose previous owners will not send them.
func (m *Machine) findOrphans(old *View) {
	for _, p := range old.Ring.split(m.owned.minus(m.held)) {
		// Two running processes cannot have one address.
		isPredecessor := p.ID == m.self.ID && p.Name != m.self && p.Addr == m.view.find(m.self).Addr
		switch {
		case m.view.find(p.Name).State == Failed:
			m.addOrphans(p.keys, Crash)
		case !p.IsExclusive:
			m.addOrphans(p.keys, NotExclusive)
		case isPredecessor && old.IsCurrent && m.view.IsCurrent:
			// It may have handed its keys over, and left a moment ago.
			m.missing = append(m.missing, missing{p.keys, Crash, m.now + m.limit/10})
		}
	}
}

// addOrphans keeps one element for each reason, so that the list stays short while the watch is stale.
func (m *Machine) addOrphans(keys Set, reason Reason) {
	if i := slices.IndexFunc(m.missing, func(g missing) bool { return g.reason == reason && g.at == 0 }); i >= 0 {
		m.missing[i].keys = m.missing[i].keys.union(keys)
	} else {
		m.missing = slices.Insert(m.missing, 0, missing{keys: keys, reason: reason})
	}
}

func (m *Machine) takeMissing() {
	rest := m.owned.minus(m.held).minus(m.resetting())
	if len(rest) == 0 {
		m.missing = nil
		return
	}
	blocked := m.expected().union(m.arriving(Transfer)).union(m.arriving(Copy)).union(m.sending()).union(m.clearing())
	for i := range m.missing {
		g := &m.missing[i]
		g.keys = g.keys.intersect(rest)
		rest = rest.minus(g.keys)
		if m.view.IsCurrent && m.isDue(g.at) {
			m.reset(g.keys.minus(blocked), g.reason)
			g.keys = g.keys.intersect(blocked)
		}
	}
	m.missing = append(m.missing, missing{rest, Timeout, m.now + m.limit})
	m.missing = slices.DeleteFunc(m.missing, func(g missing) bool { return len(g.keys) == 0 })
}
