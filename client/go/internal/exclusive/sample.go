// SPDX-License-Identifier: MIT

package exclusive

// This file sends samples, whose keys are still served.

// A sample ends when it has this many entries, or bytes in their values.
const (
	SampleEntries = 16
	SampleSize    = 1 << 20
)

// superviseSample ends a sample that is no longer wanted, or is in the way of a transfer.
func (m *Machine) superviseSample(p *peer) {
	o := &p.out
	o.wantsSample = o.wantsSample && m.now < p.in.offeredAt+m.window
	if o.message != nil && o.transfer == nil && len(o.keys) > 0 {
		// The receiver may have joined because it has the sample, and its reply may be on the way.
		o.message.deadline = min(o.message.deadline, m.now+m.limit/100)
		m.isDue(o.message.deadline)
	}
}

func (m *Machine) startSample(p *peer) {
	if !m.isDue(p.out.resumeAt) || !p.out.wantsSample {
		return
	}
	p.out.wantsSample = false
	intact := m.held.minus(m.sending()).minus(m.clearing())
	m.sendEntries(p, Ticket{Kind: Sample, Number: m.nextNumber(), Keys: m.keys(intact)})
}

func (m *Machine) sampleReplied(p *peer, reply Reply) {
	p.out.wantsSample = false
	if reply == OK {
		p.out.failures = 0
	} else {
		m.resumeLater(p)
	}
}
