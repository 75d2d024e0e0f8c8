// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import regfast.internal.ring.Placement;

class BatchesTest {
    /** Returns a member without requests that stores all keys, which others own in equal parts. */
    private static Machine sender(Optional<Size> stored, int receivers) {
        InvocationHandler answers =
                (proxy, method, arguments) ->
                        switch (method.getName()) {
                            case "storedSize" -> stored;
                            case "clock" -> 0L;
                            default -> Ranges.NONE;
                        };
        Host host =
                (Host)
                        Proxy.newProxyInstance(
                                Host.class.getClassLoader(), new Class<?>[] {Host.class}, answers);
        var options =
                new Machine.Options(
                        "group", new Name("self", 1), 1000, 3000, 0, Machine.BATCH_BUDGET, false);
        Machine machine = new Machine(host, options);
        Map<String, Listing> members = new LinkedHashMap<>();
        long[] lasts = new long[receivers];
        for (int i = 0; i < receivers; i++) {
            Name name = new Name("m" + i, 1);
            members.put(
                    name.id(),
                    new Listing(
                            name,
                            "",
                            Listing.State.RUNNING,
                            Listing.Version.V2,
                            false,
                            true,
                            true,
                            1));
            lasts[i] = -1 - Long.divideUnsigned(-1, receivers) * (receivers - 1 - i);
        }
        int[] owners = IntStream.range(0, receivers).toArray();
        Arcs ring = new Arcs(Placement.V2, List.copyOf(members.values()), lasts, owners);
        machine.keys.store(Labels.of(Ranges.ALL, Label.ofGeneration(1)));
        machine.observe(0, new View(false, "", members, ring));
        return machine;
    }

    /** Lets all receivers accept and take a transfer. Returns the share that has moved. */
    private static double exchange(Machine machine, Size total) {
        for (Peer peer : machine.peers) {
            peer.out.isAuthenticated = true;
            peer.out.hasAccepted = true;
        }
        machine.keys.cleanups.clear();
        machine.transferring.handOver();
        double moved = machine.transferring.sendingKeys().share();
        for (Peer peer : machine.peers) {
            Ranges keys = peer.out.sendingKeys();
            if (keys.isEmpty()) {
                continue;
            }
            Size size =
                    new Size(
                            (long) (keys.share() * total.entries()),
                            (long) (keys.share() * total.bytes()));
            machine.transferring.packed(
                    peer.out.entriesMessage, new PackResult(false, false, size, Ranges.NONE));
            machine.transferring.finishTransfer(peer, keys);
        }
        return moved;
    }

    private static void checkBatches(Size size, Optional<Size> stored, int extraBatches) {
        double target = (double) Machine.BATCH_BUDGET / Batches.MIN_BATCH_DIVISOR;
        double needed = (size.bytes() + Batches.ENTRY_COST * size.entries()) / target;
        Machine machine = sender(stored, 1);
        for (int count = 1; !machine.keys.stored.isEmpty(); count++) {
            assertTrue(needed * exchange(machine, size) <= 1.1, "too large for " + size);
            assertTrue(count <= 1.1 * needed + extraBatches, "too many for " + size);
        }
    }

    @Test
    void batchesDoNotGrowWithTheState() {
        for (Size size :
                List.of(
                        Size.NONE,
                        new Size(1_000_000, 1_000_000),
                        new Size(10_000, 1_000_000_000))) {
            checkBatches(size, Optional.of(size), 1);
            checkBatches(size, Optional.empty(), 5);
        }
    }

    @Test
    void everyReceiverGetsItsAwaitedKeyWithinOneRound() {
        Size size = new Size(1_000_000, 100_000_000);
        Machine machine = sender(Optional.of(size), 48);
        for (Peer peer : machine.peers) {
            long last = machine.view.ring().keysOf(peer.name).last(0);
            peer.out.awaitedKeys = Ranges.of(last, last);
        }
        for (int i = 0; i < 3; i++) {
            exchange(machine, size);
        }
        for (Peer peer : machine.peers) {
            assertFalse(machine.keys.stored.overlaps(peer.out.awaitedKeys));
            assertFalse(peer.out.pendingKeys.isEmpty());
        }
    }
}
