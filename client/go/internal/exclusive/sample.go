// SPDX-License-Identifier: MIT

package exclusive

// This file sends samples: a few entries that a member on trial installs and drops. Their keys stay served here.

// A sample ends when it has this many entries, or this many bytes in their values.
const (
	SampleEntries = 16
	SampleSize    = 1 << 20
)

// superviseSample forgets an old request for a sample, and shortens the deadline of one that holds up a transfer.
func (m *Machine) superviseSample(p *peer) {
	out := &p.out
	if m.now >= p.in.lastOfferAt+m.silenceTimeout {
		out.wantsSample = false
	}
	if out.phase() == sendingSample && len(out.pendingKeys) > 0 {
		// The peer may have joined because it has the sample, so the reply gets a moment to arrive.
		out.entriesMessage.deadline = min(out.entriesMessage.deadline, m.now+m.timeout/100)
		m.wakeBy(out.entriesMessage.deadline)
	}
}

func (m *Machine) startSample(p *peer) {
	if !m.isDue(p.out.backoffUntil) || !p.out.wantsSample {
		return
	}
	p.out.wantsSample = false
	keys := m.authoritative.minus(m.sendingKeys()).minus(m.clearingKeys())
	number := m.nextMessageNumber()
	m.sendEntries(p, Envelope{Kind: Sample, Number: number, Keys: m.keys(keys)})
}

func (m *Machine) handleSampleReply(p *peer, reply Reply) {
	p.out.wantsSample = false
	if reply == OK {
		p.out.failureCount = 0
	} else {
		m.backOff(p)
	}
}
