// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import regfast.internal.exclusive.rules.Outbound.SendPhase;

/** Checks the state of a machine after a step. */
final class Invariants {
    /**
     * The checks run only with the JVM's option -ea, because a member that ends itself loses its
     * state.
     */
    static final boolean ARE_ENABLED = Invariants.class.desiredAssertionStatus();

    private Invariants() {}

    static void check(Machine machine) {
        checkKeys(machine);
        for (Peer peer : machine.peers) {
            boolean isDrainingEarly =
                    peer.out.isDraining && peer.out.phase() != SendPhase.DRAINING_REQUESTS;
            forbid(isDrainingEarly, "a batch is stopped before the previous one has ended");
        }
        if (machine.leaving.hasLeft) {
            return;
        }
        for (Recovery.SentKeys sent : machine.recovery.recentlySent) {
            long age = machine.timers.now - sent.at();
            forbid(age > machine.timers.timeout, "sent keys are remembered for too long");
        }
    }

    private static void checkKeys(Machine machine) {
        Ranges stored = machine.keys.stored;
        Ranges authoritative = machine.keys.authoritative;
        Ranges served = machine.keys.served.ranges();
        Ranges clearing = machine.keys.clearingKeys();
        Ranges sending = machine.transferring.sendingKeys();
        Ranges arriving = machine.receiving.arrivingKeys();
        Ranges unclaimed = machine.recovery.unclaimedKeys;

        forbid(!stored.covers(authoritative), "an authoritative key is not stored");
        forbid(!authoritative.covers(served), "a served key is not authoritative");
        forbid(served.overlaps(sending), "a key is served while it is in a transfer");
        forbid(served.overlaps(clearing), "a key is served while it is in a cleanup");
        forbid(!stored.covers(sending), "a key was dropped before its transfer had an outcome");
        forbid(stored.overlaps(arriving), "entries are installed for a stored key");
        forbid(authoritative.overlaps(unclaimed), "an authoritative key is about to be reset");
    }

    private static void forbid(boolean isViolated, String violation) {
        if (isViolated) {
            throw new AssertionError(violation);
        }
    }
}
