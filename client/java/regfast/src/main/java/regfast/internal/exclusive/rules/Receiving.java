// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import regfast.internal.exclusive.rules.Envelope.Flag;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Listing.Version;

/**
 * Receives messages. The host takes a transfer or a sample through these calls:
 *
 * <pre>{@code
 * begin --> wait for isReady --> for each entry: wants and installed, or skip --> end
 * }</pre>
 *
 * <p>The keys of a transfer become stored only in the last call, and only if the message has had
 * its end mark.
 */
final class Receiving {
    private record Comparison(Ranges superseded, Ranges conflicting) {}

    private final Machine machine;
    private final Timers timers;
    final List<Arrival> arrivals = new ArrayList<>();

    Receiving(Machine machine) {
        this.machine = machine;
        timers = machine.timers;
    }

    /** Returns the keys whose entries are being installed from transfers. */
    Ranges arrivingKeys() {
        return Ranges.unionOf(
                arrivals,
                arrival -> arrival.kind == Kind.TRANSFER ? arrival.wantedKeys : Ranges.NONE);
    }

    BeginResult begin(Envelope envelope) {
        Name self = machine.options.self();
        if (!envelope.group.equals(machine.options.group()) || envelope.sender.equals(self)) {
            return new BeginResult(Reply.INVALID);
        }
        if (!envelope.receiver.equals(self) || machine.leaving.hasLeft) {
            return new BeginResult(Reply.GONE);
        }
        if (envelope.placement != machine.placement) {
            return new BeginResult(Reply.RETRY);
        }
        Peer peer = machine.ensurePeer(envelope.sender);
        peer.version = Version.V2;
        peer.lastSeenAt = timers.now;
        peer.hasSentMessage = true;
        machine.status.hasReceivedMessage = true;
        if (envelope.has(Flag.IS_LEAVING)) {
            peer.isLeaving = true;
        }
        machine.logicalClock = Math.max(machine.logicalClock, envelope.timestamp);

        if (envelope.kind == Kind.OFFER) {
            return new BeginResult(machine.answering.handleOffer(peer, envelope));
        }
        if (envelope.kind == Kind.ANSWER) {
            return new BeginResult(machine.offering.handleAnswer(peer, envelope));
        }
        if (!mayBeginEntries(peer, envelope)) {
            return new BeginResult(Reply.GONE);
        }
        if (envelope.kind == Kind.TRANSFER) {
            return new BeginResult(beginTransfer(peer, envelope));
        }
        return new BeginResult(beginSample(peer, envelope));
    }

    private boolean mayBeginEntries(Peer peer, Envelope envelope) {
        boolean isFresh =
                envelope.echoedNonce == peer.ownNonce
                        && isBelow(peer.in.fencedThrough, envelope.number);
        if (!isFresh) {
            return false;
        }
        if (envelope.kind == Kind.SAMPLE) {
            return machine.joining.isOnTrial;
        }
        return !peer.in.expectedKeys.isEmpty() && timers.now >= machine.receiveAgainAt;
    }

    private Arrival beginTransfer(Peer peer, Envelope envelope) {
        cancelArrivalFrom(peer);

        // This member may have some of the keys too. Their labels can be compared only while no
        // request changes them, so they are stopped. Those that are still busy stay stopped until
        // the sender tries them again.
        Ranges duplicates = envelope.ranges.intersect(machine.keys.authoritative);
        peer.in.stoppedKeys = peer.in.stoppedKeys.union(duplicates);
        machine.keys.updateServedKeys();
        Ranges busy = machine.host.busy(envelope.ranges);
        Ranges unavailable = busy.union(machine.transferring.sendingKeys()).union(arrivingKeys());
        machine.keys.applyUses();
        Labels labels = envelope.labels.without(unavailable);
        peer.in.stoppedKeys = peer.in.stoppedKeys.minus(labels.keys());

        Comparison comparison = compareLabels(labels);
        Arrival arrival = addArrival(peer, envelope, labels.keys().minus(comparison.superseded));
        arrival.labels = labels;
        arrival.supersededKeys = comparison.superseded;
        arrival.conflictingKeys = comparison.conflicting;
        return arrival;
    }

    /**
     * Returns the arriving keys that lose against the member's own, and those whose winner may lack
     * writes.
     */
    private Comparison compareLabels(Labels labels) {
        Ranges.Builder superseded = new Ranges.Builder();
        Ranges.Builder conflicting = new Ranges.Builder();
        machine.keys.labels.eachOverlap(
                labels,
                (first, last, own, arriving) -> {
                    boolean hasAllWrites = arriving.includes(own);
                    if (!arriving.supersedes(own)) {
                        superseded.add(first, last);
                        hasAllWrites = own.includes(arriving);
                    }
                    if (!hasAllWrites) {
                        conflicting.add(first, last);
                    }
                });
        return new Comparison(superseded.build(), conflicting.build());
    }

    private Arrival beginSample(Peer peer, Envelope envelope) {
        cancelArrivalFrom(peer);
        if (peer == machine.joining.sampleSource) {
            machine.joining.hasSampleBegun = true;
        }
        Ranges busy = machine.host.busy(envelope.ranges);
        Ranges inUse = machine.keys.stored.union(arrivingKeys()).union(busy);
        return addArrival(peer, envelope, envelope.ranges.minus(inUse));
    }

    /** Drops what the member has for the wanted keys, to make room for their entries. */
    private Arrival addArrival(Peer peer, Envelope envelope, Ranges wanted) {
        removeFromSamples(wanted);
        Cleanup cleanup = machine.keys.drop(wanted);
        Arrival arrival = new Arrival(peer, envelope, cleanup, timers.now);
        arrivals.add(arrival);
        peer.in.arrival = arrival;
        peer.in.fencedThrough = envelope.number;
        return arrival;
    }

    /** Keeps the arriving samples from installing or dropping the entries of keys. */
    void removeFromSamples(Ranges keys) {
        for (Arrival arrival : arrivals) {
            if (arrival.kind == Kind.SAMPLE) {
                arrival.wantedKeys = arrival.wantedKeys.minus(keys);
            }
        }
    }

    Reply end(Arrival arrival, boolean hasEndMark) {
        if (arrival.isCanceled) {
            return Reply.RETRY;
        }
        if (arrival.hasInstallError) {
            machine.status.reportInstallError(arrival);
        }
        boolean isFailedSample = arrival.kind == Kind.SAMPLE && arrival.hasInstallError;
        if (!hasEndMark || isFailedSample) {
            cancelArrivalFrom(arrival.sender);
            return Reply.RETRY;
        }
        if (arrival.kind == Kind.TRANSFER) {
            commitTransfer(arrival);
            return Reply.OK;
        }
        finishArrival(arrival, Ranges.NONE);
        machine.joining.handleSample(arrival.sender, arrival.hasInstalledEntries);
        return Reply.OK;
    }

    /** Takes the keys of a complete transfer, and serves them before the sender learns of that. */
    private void commitTransfer(Arrival arrival) {
        // A member that has not joined may be a broken deployment, so it takes all keys or none.
        boolean mayBeBroken = arrival.hasInstallError && !machine.joining.hasJoined;
        if (mayBeBroken || arrival.failedPositions.size() > Arrival.MAX_FAILED_KEYS) {
            finishArrival(arrival, Ranges.NONE);
            return;
        }
        Ranges installed = arrival.wantedKeys.minus(Ranges.of(arrival.failedPositions));
        machine.keys.store(arrival.labels.within(installed));
        if (arrival.sender.hasDeparted()) {
            // The sender's lease has ended, so a third member may have reset these keys.
            machine.remainingKeys.noteAbsence();
        }

        // Superseded keys count as taken, so that the sender drops them. But if the winning entries
        // have moved on meanwhile, this member cannot report their conflict, and so the losing ones
        // stay with the sender.
        Ranges stillHere = machine.keys.stored.minus(machine.transferring.sendingKeys());
        Ranges unreportable = arrival.conflictingKeys.minus(stillHere);
        Ranges taken = installed.union(arrival.supersededKeys.minus(unreportable));
        finishArrival(arrival, taken);
        if (!taken.isEmpty()) {
            machine.joining.hasJoined = true;
            machine.status.received++;
            machine.host.log(Event.RECEIVED, arrival.sender, taken);
        }
        machine.keys.updateServedKeys();
    }

    /**
     * Removes an arrival, drops the entries of the keys that are not taken, and records the
     * outcome.
     */
    private void finishArrival(Arrival arrival, Ranges taken) {
        arrivals.remove(arrival);
        // A superseded key that is not taken has lost nothing yet, and its message may be outdated.
        Ranges unchanged = arrival.supersededKeys.minus(taken);
        machine.keys.reportConflict(arrival.conflictingKeys.minus(unchanged));
        machine.keys.drop(arrival.wantedKeys.minus(taken));

        Inbound in = arrival.sender.in;
        in.arrival = null;
        if (arrival.kind == Kind.TRANSFER) {
            in.lastOutcome = new Inbound.Outcome(arrival.number, taken);
            in.expectedKeys = in.expectedKeys.minus(taken);
        }
    }

    /**
     * Gives the application more time than the network. In both cases the sender gets its keys
     * back.
     */
    boolean hasStalled(Arrival arrival) {
        if (arrival.isReading) {
            return timers.isDue(arrival.lastProgressAt + timers.timeout);
        }
        return timers.isDue(arrival.lastProgressAt + Machine.GIVE_UP_TIMEOUTS * timers.timeout);
    }

    /** Ends the matching arrivals, and takes nothing from them. */
    void cancelArrivals(Predicate<Arrival> matches) {
        for (Arrival arrival : List.copyOf(arrivals)) {
            if (matches.test(arrival)) {
                arrival.isCanceled = true;
                finishArrival(arrival, Ranges.NONE);
            }
        }
    }

    void cancelArrivalFrom(Peer peer) {
        cancelArrivals(arrival -> arrival == peer.in.arrival);
    }
}
