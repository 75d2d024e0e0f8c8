// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import regfast.internal.exclusive.Ticket.Kind;

/** Sends samples, whose keys are still served. */
final class Sampling {
    // A sample ends when it has this many entries, or bytes in their values.
    static final int SAMPLE_ENTRIES = 16;
    static final int SAMPLE_SIZE = 1 << 20;

    private final Machine machine;
    private final Timers timers;

    Sampling(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Ends a sample that is no longer wanted, or is in the way of a transfer. */
    void superviseSample(Peer peer) {
        Outbound out = peer.out;
        out.wantsSample &= timers.now < peer.in.offeredAt + timers.window;
        boolean isSendingSample = out.message != null && out.transfer == null;
        if (isSendingSample && !out.keys.isEmpty()) {
            // The receiver may have joined because it has the sample, and may be about to reply.
            out.message.deadline = Math.min(out.message.deadline, timers.now + timers.limit / 100);
            timers.isDue(out.message.deadline);
        }
    }

    void startSample(Peer peer) {
        if (!timers.isDue(peer.out.resumeAt) || !peer.out.wantsSample) {
            return;
        }
        peer.out.wantsSample = false;
        Ticket ticket = new Ticket(Kind.SAMPLE, machine.nextNumber(), machine.holding.intact());
        machine.giving.sendEntries(peer, ticket);
    }

    void sampleReplied(Peer peer, Reply reply) {
        peer.out.wantsSample = false;
        if (reply == Reply.OK) {
            peer.out.failures = 0;
        } else {
            machine.giving.resumeLater(peer);
        }
    }
}
