// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Outbound.SendPhase;

/**
 * Sends samples: a few entries that a member on trial installs and drops. Their keys stay served
 * here.
 */
final class Sampling {
    private final Machine machine;
    private final Timers timers;

    Sampling(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /**
     * Forgets an old request for a sample, and shortens the deadline of a sample that holds up a
     * transfer.
     */
    void superviseSample(Peer peer) {
        Outbound out = peer.out;
        if (timers.now >= peer.in.lastOfferAt + timers.silenceTimeout) {
            out.wantsSample = false;
        }
        if (out.phase() == SendPhase.SENDING_SAMPLE && !out.pendingKeys.isEmpty()) {
            // The peer may have joined because it has the sample, so its reply gets a moment.
            Message sample = out.entriesMessage;
            sample.deadline = Math.min(sample.deadline, timers.now + timers.timeout / 100);
            timers.wakeBy(sample.deadline);
        }
    }

    void startSample(Peer peer) {
        if (!timers.isDue(peer.out.backoffUntil) || !peer.out.wantsSample) {
            return;
        }
        peer.out.wantsSample = false;
        Ranges sending = machine.transferring.sendingKeys();
        Ranges keys = machine.keys.authoritative.minus(sending).minus(machine.keys.clearingKeys());
        long number = machine.nextMessageNumber();
        machine.transferring.sendEntries(peer, new Envelope(Kind.SAMPLE, number, keys));
    }

    void handleSampleReply(Peer peer, Reply reply) {
        peer.out.wantsSample = false;
        if (reply == Reply.OK) {
            peer.out.failureCount = 0;
        } else {
            machine.transferring.backOff(peer);
        }
    }
}
