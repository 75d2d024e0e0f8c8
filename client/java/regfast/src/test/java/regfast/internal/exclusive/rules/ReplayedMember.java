// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import regfast.HandoverStats;
import regfast.internal.lifecycle.Transfers;

/** Makes the recorded calls of one member's life, through the entry points of the real host. */
final class ReplayedMember {
    // The simulator's keys have evenly spaced positions, starting at 0.
    private static final int KEY_COUNT = 8;
    private static final long KEY_DISTANCE = (1L << 61) + (1L << 32);

    private final ReplayHost host = new ReplayHost();
    private final List<Arrival> arrivals = new ArrayList<>();
    private Machine machine;
    private Arcs ring = Arcs.EMPTY;

    // The other fields belong to the call in progress.
    private CallLine call;
    private ResultLine results;
    private long now;

    /** Makes a call, and returns the line with its results. */
    String replay(CallLine nextCall) throws RefusedMessageException {
        call = nextCall;
        now = call.readLong();
        results = host.beginCall(call);
        dispatch(call.readText());
        call.requireEnd();
        host.endCall();
        return results.toString();
    }

    private void dispatch(String name) throws RefusedMessageException {
        switch (name) {
            case "new" -> create();
            case "expect-returns" -> machine.expectReturns();
            case "observe" -> observe();
            case "step" -> step();
            case "status" -> status();
            case "follow" -> follow();
            case "remaining" -> remaining();
            case "leave" -> leave();
            case "refused" -> machine.status().refused();
            case "cleared" -> machine.cleared(host.cleanups.get(call.readInt()));
            case "packed" -> packed(readMessage());
            case "replied" -> replied(readMessage());
            case "begin" -> begin(call.readEnvelope());
            case "ready" -> results.add(readArrival().isReady());
            case "wants" -> results.add(readArrival().wants(call.readLong()));
            case "reading" -> readArrival().reading(now, call.readBoolean());
            case "skip" -> readArrival().skip(call.readLong());
            case "installed" -> installed(readArrival());
            case "end" -> end(readArrival());
            default -> throw new IllegalArgumentException("unknown call " + name);
        }
    }

    private Message readMessage() {
        return host.messages.get(call.readInt());
    }

    private Arrival readArrival() {
        return arrivals.get(call.readInt());
    }

    private void create() {
        String group = call.readText();
        Name self = call.readName();
        long timeout = call.readLong();
        long ttl = call.readLong();
        long firstNonce = call.readLong();
        int batchBudget = call.readInt();
        boolean isStateless = call.readBoolean();
        var options =
                new Machine.Options(
                        group, self, timeout, ttl, firstNonce, batchBudget, isStateless);
        machine = new Machine(host, options);
        results.add(machine.longPause());
    }

    private void observe() {
        boolean isCurrent = call.readBoolean();
        String ownAddress = call.readText();
        Map<String, Listing> members = new LinkedHashMap<>();
        for (Listing member : call.readMembers()) {
            members.put(member.name().id(), member);
        }
        ring = call.readRing(ring);
        machine.observe(now, new View(isCurrent, ownAddress, members, ring));
    }

    private void step() {
        long wakeAt = machine.step(now);
        if (!Invariants.ARE_ENABLED) {
            // The step checks them only with -ea, but a replay always must.
            Invariants.check(machine);
        }
        int waitingKeys = 0;
        for (int key = 0; key < KEY_COUNT; key++) {
            long position = key * KEY_DISTANCE;
            if (!host.serves(position) && machine.awaits(position)) {
                waitingKeys |= 1 << key;
            }
        }
        results.add("wake").add(wakeAt).add("waits").add(waitingKeys);
    }

    private void status() {
        Transfers transfers = machine.status().transfers();
        results.add(transfers.isFounded()).add(transfers.isOnTrial());
        results.add(transfers.hasKeys()).add(transfers.isTrying());
        results.add(machine.status().isSettled()).add(transfers.status());
        results.addQuoted(transfers.problem()).addQuoted(machine.status().whyNotReady().orElse(""));

        HandoverStats stats = machine.status().stats();
        results.add(stats.sent()).add(stats.received()).add(stats.failed()).add(stats.resets());
        results.add(stats.refused()).add(stats.conflicts()).add(stats.messagesFailed());
    }

    private void follow() {
        boolean isHealthy = call.readBoolean();
        boolean isLeaving = call.readBoolean();
        boolean hasChanged = machine.follow(now, isHealthy, isLeaving);
        results.add(hasChanged);
    }

    private void remaining() {
        Remaining remaining = machine.remaining(now);
        results.add(remaining.keys()).add(remaining.inDoubt());
    }

    private void leave() {
        boolean hasLost = machine.leave();
        results.add(hasLost).addQuoted(machine.status().lastProblem().text());
    }

    private void packed(Message message) {
        boolean hasFailed = call.readBoolean();
        boolean hasUnreadableKeys = call.readBoolean();
        Size size = call.readSize();
        Ranges oversized = call.readRanges();
        var packing = new PackResult(hasFailed, hasUnreadableKeys, size, oversized);
        boolean mayEnd = machine.packed(message, packing);
        results.add(mayEnd);
    }

    private void replied(Message message) {
        Reply reply = Reply.of(call.readText());
        machine.replied(now, message, reply);
    }

    private void begin(Envelope envelope) {
        BeginResult start = machine.begin(now, envelope);
        if (start.arrival() == null) {
            results.add(start.reply().word());
            return;
        }
        arrivals.add(start.arrival());
        results.add("arrival");
    }

    private void installed(Arrival arrival) {
        long position = call.readLong();
        boolean isStored = call.readBoolean();
        arrival.installed(now, position, isStored);
    }

    private void end(Arrival arrival) {
        boolean hasEndMark = call.readBoolean();
        Reply reply = machine.end(now, arrival, hasEndMark);
        results.add(reply.word());
    }
}
