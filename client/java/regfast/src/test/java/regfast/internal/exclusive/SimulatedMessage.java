// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static regfast.internal.exclusive.World.DRAIN_DELAY;
import static regfast.internal.exclusive.World.HOP;
import static regfast.internal.exclusive.World.KEYS;
import static regfast.internal.exclusive.World.LIMIT;
import static regfast.internal.exclusive.World.NO_KEY;
import static regfast.internal.exclusive.World.pointOf;
import static regfast.internal.exclusive.World.positionOf;

import java.nio.ByteBuffer;

/** A message that may arrive late, twice or in part. Its call may fail although it arrives. */
final class SimulatedMessage {
    private final World world;
    private final Outgoing message;
    private final Ticket ticket;
    private final SimulatedMember sender;
    private final SimulatedMember receiver;
    private final Oracle.Write[] entries = new Oracle.Write[KEYS];
    private long duration; // of its entries
    private int hugeKey = NO_KEY;
    private boolean isPacked;
    private int breaksAt = NO_KEY; // the key in whose place it breaks off; KEYS is the end mark

    SimulatedMessage(SimulatedMember sender, Outgoing message) {
        this.sender = sender;
        this.message = message;
        world = sender.world;
        ticket = decoded(message.ticket);
        receiver =
                world.members.stream()
                        .filter(member -> member.address.equals(message.address))
                        .findFirst()
                        .orElseThrow();
    }

    /** Returns only those fields that the ticket's version and kind carry. */
    private static Ticket decoded(Ticket sent) {
        ByteBuffer header = ByteBuffer.wrap(TicketCodec.header(sent));
        ByteBuffer body = ByteBuffer.wrap(TicketCodec.body(sent));
        try {
            return TicketCodec.decode(sent.version, header, body);
        } catch (RefusedMessageException e) {
            throw new AssertionError(e);
        }
    }

    private boolean isConnected() {
        return !receiver.isDead
                && world.now >= Math.max(sender.isolatedEnd, receiver.isolatedEnd)
                && world.now >= sender.cutLinks.getOrDefault(receiver.name, 0L);
    }

    void send() {
        world.check(
                !ticket.has(Ticket.Flag.IS_ACCEPTED)
                        || world.now >= sender.machine.receiving.receiveAt,
                "an answer invites a transfer that would be refused");
        if (world.hasTrouble()) {
            breaksAt = world.random.nextInt(KEYS + 1);
        }
        if (ticket.kind.hasEntries()) {
            duration = world.transferTime + (world.hasTrouble() ? DRAIN_DELAY * 3 / 2 : 0);
            sender.after(world.delay(), this::pack);
        }
        long latency = world.delay();
        if (!ticket.asked.isEmpty() && world.oneIn(2)) {
            latency += world.questionDelay;
        }
        if (world.hasTrouble()) {
            latency += world.between(0, 60 * HOP);
            reply(null, 10 * HOP);
        }
        if (!isConnected()) {
            if (world.oneIn(2)) { // otherwise the call hangs
                reply(null, world.delay());
            }
            return;
        }
        receiver.after(latency, this::arrive);
        if (world.hasTrouble()) {
            receiver.after(latency + world.between(0, 2 * LIMIT), this::arrive);
        }
    }

    private void pack() {
        int count = 0;
        Ranges oversized = Ranges.NONE;
        for (int key = 0; key < KEYS; key++) {
            if (sender.entries[key] == null || !ticket.keys().contains(positionOf(key))) {
                continue;
            }
            entries[key] = sender.entries[key];
            count++;
            if (key == world.hugeKey) {
                hugeKey = key;
                oversized = pointOf(key);
            }
        }
        isPacked = true;
        Giving.Packing result =
                new Giving.Packing(world.hasTrouble(), new Size(count, 0), oversized);
        if (!sender.machine.giving.packed(message, result)) {
            breaksAt = world.random.nextInt(KEYS + 1);
        }
    }

    private void reply(Reply reply, long wait) {
        Reply heard = world.hasTrouble() ? null : reply;
        sender.after(
                wait,
                () -> {
                    sender.machine.offering.replied(world.now, message, heard);
                    sender.step();
                });
    }

    private void arrive() {
        if (!ticket.kind.hasEntries() && breaksAt != NO_KEY) {
            reply(null, world.delay());
            return;
        }
        Receiving.Start start = receiver.machine.receiving.begin(world.now, ticket);
        receiver.step();
        if (start.arrival() == null) {
            reply(start.reply(), world.delay());
        } else {
            receiver.when(start.arrival()::isReady, () -> awaitEntries(start.arrival()));
        }
    }

    private void awaitEntries(Arrival arrival) {
        arrival.reading(world.now, true);
        receiver.when(() -> isPacked || arrival.isCanceled, () -> install(arrival, 0));
    }

    private void install(Arrival arrival, int key) {
        boolean isLong = duration > 0; // a short message is in the receiver's buffer already
        if (isLong && !isConnected()) {
            return; // it stalls
        }
        boolean isBroken =
                key == breaksAt || (isLong && (sender.isDead || sender.aborted.contains(message)));
        if (isBroken || key == KEYS) {
            end(arrival, !isBroken);
            return;
        }
        if (key == hugeKey) {
            arrival.skip(positionOf(key));
        } else if (entries[key] != null && arrival.wants(positionOf(key))) {
            world.check(receiver.entries[key] == null, "an entry is installed beside an old one");
            boolean isStored =
                    !receiver.isBroken
                            && key != world.badKey
                            && !world.fails(world.scenario.installErrors);
            arrival.installed(world.now, positionOf(key), isStored);
            if (isStored) {
                receiver.entries[key] = entries[key];
            }
        }
        arrival.reading(world.now, true);
        receiver.after((duration + world.delay()) / KEYS, () -> install(arrival, key + 1));
    }

    private void end(Arrival arrival, boolean hasEndMark) {
        Reply reply = receiver.machine.receiving.end(world.now, arrival, hasEndMark);
        receiver.step();
        if (reply == Reply.OK && ticket.copy != 0) {
            world.copiesUsed++;
        }
        reply(reply, world.delay());
    }
}
