// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import regfast.internal.exclusive.Listing.Version;
import regfast.internal.exclusive.Problem.Cause;
import regfast.internal.exclusive.Ticket.Kind;

/** Sends transfers, and concludes them. */
final class Giving {
    private static final int MAX_RECEIVERS = 16; // of messages with entries at one time

    // These bound the halving of transfers that keep breaking off.
    private static final int MAX_RETRIES = 64;
    private static final double MIN_RETRY_SHARE = 1.0 / (1 << 20);

    /** Has keys that stay stopped, with their labels, until its outcome is known. */
    static final class Transfer {
        final long number;
        final long time; // in its ticket
        final Ranges keys;
        boolean isSealed; // it has got its end mark, so the receiver may be serving the keys
        boolean isEmpty; // the keys have no entries
        Cause obstacle = Cause.REJECTED; // explains the keys that are not taken

        Transfer(Ticket ticket) {
            number = ticket.number;
            time = ticket.time;
            keys = ticket.ranges;
        }
    }

    /**
     * The result of the store's pack method.
     *
     * @param size of the entries that have been written
     * @param oversized the keys that have been marked, up to {@link Arrival#MAX_FAILURES}
     */
    record Packing(boolean hasFailed, Size size, Ranges oversized) {}

    private final Machine machine;
    private final Timers timers;
    private final Batches batches;

    Giving(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
        batches = new Batches(machine);
    }

    Ranges sending() {
        return Ranges.unionOf(machine.peers, peer -> peer.out.sending());
    }

    /** Starts the messages with entries that are due. */
    void give() {
        machine.peers.forEach(this::supervise);
        machine.leaving.chooseHeir();
        assignKeys();
        machine.peers.forEach(machine.sampling::superviseSample);
        long active = machine.peers.stream().filter(peer -> peer.out.isActive()).count();
        // The receivers take turns, so that none waits for all batches of the others.
        List<Peer> byTurn = new ArrayList<>(machine.peers);
        byTurn.sort(Comparator.comparingLong(peer -> peer.out.lastTransfer));
        for (Peer peer : byTurn) {
            Outbound out = peer.out;
            boolean wasActive = out.isActive();
            boolean isFree = out.isProven && out.message == null && out.transfer == null;
            if (!isFree || (!wasActive && active >= MAX_RECEIVERS)) {
                continue;
            }
            if (out.isAccepted) {
                startTransfer(peer);
            }
            if (!out.isActive()) {
                machine.sampling.startSample(peer);
            }
            if (!wasActive && out.isActive()) {
                active++;
            }
        }
    }

    /** Ends a message without progress, and a transfer whose outcome will not become known. */
    private void supervise(Peer peer) {
        Outbound out = peer.out;
        if (out.message != null && timers.isDue(out.message.deadline)) {
            machine.host.abort(out.message);
            entriesReplied(peer, null);
        }
        Transfer transfer = out.transfer;
        if (transfer == null) {
            return;
        }
        boolean isLeaving = machine.leaving.isLeaving;
        if (peer.hasDeparted()) {
            giveUpTransfer(peer);
        } else if (!transfer.isSealed && !isLeaving && !transfer.keys.overlaps(out.owed)) {
            giveUpTransfer(peer); // the move has been undone
        } else if ((!peer.isRunning() || isLeaving)
                && timers.isDue(out.silentSince + timers.limit)) {
            giveUpTransfer(peer);
        }
    }

    /** Decides which keys each peer should get. */
    private void assignKeys() {
        for (Peer peer : machine.peers) {
            peer.out.keys = Ranges.NONE;
            peer.out.owed = Ranges.NONE;
        }
        if (!machine.leaving.hasGivenUp()) {
            distribute();
        }
        for (Peer peer : machine.peers) {
            Outbound out = peer.out;
            out.stopped = out.stopped.intersect(out.keys);
            if (out.keys.isEmpty()) {
                out.batchShare = 0;
            }
            out.isGathering &= out.isProven && out.isAccepted;
            out.retries.replaceAll(out.keys::intersect);
            out.retries.removeIf(Ranges::isEmpty);
        }
    }

    private void distribute() {
        Ranges sending = sending();
        Peer heir = machine.leaving.heir;
        for (Arcs.Part part :
                machine.view.ring().split(machine.holding.kept.minus(machine.owned))) {
            Peer peer = machine.peer(part.owner().name());
            peer.out.owed = part.keys();
            if (heir == null) {
                assign(peer, part.keys().minus(sending));
            }
        }
        if (heir != null) {
            heir.out.keys = machine.holding.kept.minus(sending);
        }
    }

    private void assign(Peer peer, Ranges keys) {
        if (peer.version == Version.NONE) {
            machine.status.lose(keys, Event.LOST_TO_PLAIN_MEMBER, peer);
            machine.holding.drop(keys);
            return;
        }
        peer.out.keys = keys;
    }

    /** Returns further keys to stop. Those that the peer has not taken before come last. */
    private Ranges nextBatch(Peer peer) {
        Outbound out = peer.out;
        Ranges fresh = out.keys.minus(out.stopped).minus(Ranges.unionOf(out.retries, keys -> keys));
        if (fresh.isEmpty() && !out.retries.isEmpty() && timers.isDue(out.resumeAt)) {
            return out.retries.remove(0);
        }
        if (machine.options.batchBudget() == 0) {
            return fresh;
        }
        return batches.take(out, fresh);
    }

    /** Stops a batch, and sends its idle keys. The busy ones stay stopped, and follow later. */
    private void startTransfer(Peer peer) {
        Outbound out = peer.out;
        Ranges batch = out.isGathering ? Ranges.NONE : nextBatch(peer);
        if (!batch.isEmpty()) {
            out.stopped = out.stopped.plus(batch);
            out.isGathering = true;
            out.idleBy = timers.now + timers.interval / 10;
            machine.holding.admit();
        }
        Ranges busy =
                machine.host
                        .busy(out.stopped)
                        .plus(out.stopped.intersect(machine.holding.clearing()));
        if (!busy.isEmpty() && !timers.isDue(out.idleBy)) {
            return;
        }
        Ranges keys = out.stopped.minus(busy);
        out.stopped = busy;
        out.isGathering = false;
        if (!keys.isEmpty()) {
            sendTransfer(peer, keys);
        }
    }

    private void sendTransfer(Peer peer, Ranges keys) {
        Outbound out = peer.out;
        machine.holding.noteUses();
        Ticket ticket = new Ticket(Kind.TRANSFER, machine.nextNumber(), keys);
        ticket.labels = machine.holding.labels.within(keys);
        out.keys = out.keys.minus(keys);
        out.lastTransfer = ticket.number;
        sendEntries(peer, ticket);
        out.transfer = new Transfer(ticket);
    }

    void sendEntries(Peer peer, Ticket ticket) {
        ticket.echo = peer.out.nonce;
        peer.out.message = machine.offering.send(peer, peer.address, ticket);
        peer.out.isProven = false;
    }

    /**
     * Reports whether a message with entries may get its end mark. Without one, the member knows
     * that the receiver has taken nothing.
     */
    boolean packed(Outgoing message, Packing result) {
        Peer peer = machine.byName.get(message.ticket.receiver);
        if (peer == null || peer.out.message != message) {
            return false;
        }
        Transfer transfer = peer.out.transfer;
        if (transfer == null) {
            return !result.hasFailed();
        }
        if (result.hasFailed()) {
            transfer.obstacle = Cause.PACK_FAILS;
            return false;
        }
        if (!result.oversized().isEmpty()) {
            transfer.obstacle = Cause.OVERSIZED;
        }
        transfer.isSealed = true;
        transfer.isEmpty = result.size().entries() == 0 && result.oversized().isEmpty();
        peer.out.batchShare = batches.nextShare(transfer.keys, result.size());
        return true;
    }

    void entriesReplied(Peer peer, Reply reply) {
        Outbound out = peer.out;
        out.message = null;
        out.offerAt = 0;
        out.isProven = false;
        if (reply != Reply.OK) {
            machine.status.messagesFailed++;
        }
        Transfer transfer = out.transfer;
        if (transfer == null) {
            machine.sampling.sampleReplied(peer, reply);
            return;
        }
        if (reply != Reply.OK && transfer.obstacle == Cause.REJECTED) {
            // After GONE, a smaller transfer would not help.
            transfer.obstacle = reply == Reply.GONE ? Cause.DECLINED : Cause.INTERRUPTED;
        }
        // A reply is not authenticated, so the outcome of a sealed transfer comes with an answer.
        if (!transfer.isSealed) {
            conclude(peer, Ranges.NONE);
        }
    }

    void resumeLater(Peer peer) {
        peer.out.resumeAt = timers.now + Offering.pause(peer.out.failures, timers.window);
        peer.out.failures++;
    }

    /** Drops the keys that the peer has taken, and serves the others again. */
    void conclude(Peer peer, Ranges outcome) {
        Outbound out = peer.out;
        Transfer transfer = out.transfer;
        if (!transfer.isSealed && transfer.obstacle == Cause.REJECTED) {
            transfer.obstacle = Cause.INTERRUPTED;
        }
        endTransfer(out);
        Ranges taken = outcome.intersect(transfer.keys);
        if (!taken.isEmpty()) {
            machine.missing.dropGiven(taken);
            out.failures = 0;
            out.obstacle = null;
            out.stuckSince = timers.now;
            machine.leaving.takenAt = timers.now;
            machine.status.sent++;
            machine.host.log(Event.SENT, peer, taken);
        }
        Ranges rest = transfer.keys.minus(taken);
        if (rest.isEmpty()) {
            return;
        }
        out.obstacle = transfer.obstacle;
        resumeLater(peer);
        // A smaller transfer may fit a transport's limits, or lack the key that cannot be packed.
        boolean mayShrink = out.obstacle == Cause.INTERRUPTED || out.obstacle == Cause.PACK_FAILS;
        if (mayShrink && out.retries.size() < MAX_RETRIES && rest.share() > MIN_RETRY_SHARE) {
            Ranges half = rest.prefix(rest.share() / 2);
            out.retries.add(half);
            rest = rest.minus(half);
        }
        out.retries.add(rest);
    }

    /** Ends a transfer without its outcome. It never serves keys that the receiver may have. */
    void giveUpTransfer(Peer peer) {
        Transfer transfer = peer.out.transfer;
        if (!transfer.isSealed) {
            conclude(peer, Ranges.NONE);
            return;
        }
        endTransfer(peer.out);
        if (transfer.isEmpty) { // the application may still have a cache of them
            machine.missing.dropGiven(transfer.keys);
            return;
        }
        machine.holding.relabel(transfer.keys, label -> label.asSpare(transfer.time));
        machine.host.log(Event.KEPT_AS_SPARES, peer, transfer.keys);
    }

    private void endTransfer(Outbound out) {
        if (out.message != null) {
            machine.host.abort(out.message);
        }
        out.message = null;
        out.transfer = null;
    }
}
