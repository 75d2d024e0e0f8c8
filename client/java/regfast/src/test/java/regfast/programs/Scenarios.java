// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import regfast.Admission;
import regfast.Client;
import regfast.ClusterState;
import regfast.Exclusive;
import regfast.Member;
import regfast.Owner;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.Snapshot;
import regfast.Watch;

/** What the conformance suite cannot show through its driver. The arguments: registries, name. */
public final class Scenarios {
    private static final Duration TTL = Duration.ofSeconds(2);

    private final Client client;
    private final Watch watch;
    private final List<byte[]> ballast = new ArrayList<>(1 << 16);

    private Scenarios(Client client) {
        this.client = client;
        this.watch = client.watch("web");
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        try (Client client = Client.builder(arguments[0]).timeout(Duration.ofSeconds(30)).build()) {
            Scenarios scenarios = new Scenarios(client);
            switch (arguments[1]) {
                case "lookups" -> scenarios.lookups();
                case "groups" -> client.groups().join().forEach(System.out::println);
                case "failure" -> scenarios.failure();
                case "standby" -> scenarios.standby();
                case "blocked_callbacks" -> scenarios.blockedCallbacks();
                case "close_in_callback" -> scenarios.closeInCallback();
                case "close_in_store" -> scenarios.closeInStore();
                case "out_of_memory" -> scenarios.outOfMemory();
                case "out_of_memory_in_a_search" -> scenarios.outOfMemoryInASearch();
                case "error_in_a_handover" -> scenarios.errorInAHandover();
                case "weight_during_shutdown" -> scenarios.weightDuringShutdown();
                case "large_and_unreadable" -> scenarios.largeAndUnreadable();
                case "successor_without_server" -> scenarios.successorWithoutServer();
                case "close_during_shutdown" -> scenarios.closeDuringShutdown();
                case "drain_after_a_lost_lease" -> scenarios.drainAfterALostLease();
                default -> throw new IllegalArgumentException(arguments[1]);
            }
        }
    }

    static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(10);
        }
    }

    private Registration join(Service.Builder service) throws InterruptedException {
        Registration member = client.register(service.build());
        member.registered().join();
        until(() -> member.member().filter(Member::inRing).isPresent());
        return member;
    }

    private static Service.Builder service(String id, int port) {
        return Service.builder("web", id, "127.0.0.1:" + port);
    }

    private void lookups() throws InterruptedException {
        for (String id : List.of("c", "a", "b")) {
            join(service(id, id.charAt(0)));
        }
        List<byte[]> keys =
                IntStream.range(0, 3000)
                        .mapToObj(n -> ("k".repeat(n % 500 == 0 ? 60_000 : 1) + n).getBytes(UTF_8))
                        .toList();
        List<String> expected = keys.stream().map(key -> watch.match(key).id()).toList();
        assertEquals(expected, ids(client.matchMany("web", keys).join()));
        var pipelined = keys.stream().map(key -> client.match("web", key)).toList();
        assertEquals(expected, ids(pipelined.stream().map(CompletableFuture::join).toList()));
        assertEquals(watch.ready().join().members(), client.members("web").join());
        // A registry that has just started does not yet say that a group is missing.
        until(() -> codeOf(client.match("other", "alice")) == Code.NOT_FOUND);
        assertEquals(Code.NOT_FOUND, codeOf(client.members("other")));

        Snapshot before = watch.ready().join();
        CompletableFuture<Snapshot> next = watch.next(before);
        client.watch("web").close(); // this leaves the other watch of the group open
        join(service("d", 1));
        assertTrue(before.member("d").isEmpty() && next.join().member("d").isPresent());
    }

    private static List<String> ids(List<Owner> owners) {
        return owners.stream().map(Owner::id).toList();
    }

    private static Code codeOf(CompletableFuture<?> future) {
        Throwable cause = assertThrows(CompletionException.class, future::join).getCause();
        return ((RegfastException) cause).code();
    }

    /** The test stops one member gracefully, and then kills the other. */
    private void failure() {
        List<Member> members = watch.ready().join().members();
        CompletableFuture<RegfastException> first = new CompletableFuture<>();
        members.forEach(member -> watch.onFailure(member.id(), member.address(), first::complete));
        System.err.println("waiting");
        System.out.println(first.join().code() + " " + first.join().getMessage());
    }

    /** Two registrations with one id stand for the two processes of a deployment. */
    private void standby() throws InterruptedException {
        Registration old = join(service("a", 1).ttl(Duration.ofSeconds(3)));
        CountDownLatch changed = new CountDownLatch(1);
        old.onChange(changed::countDown);
        Registration successor = join(service("a", 2));
        changed.await();
        until(() -> old.error().filter(error -> error.code() == Code.STANDBY).isPresent());
        assertTrue(old.member().isEmpty());
        assertFalse(old.ownership("alice").mine());
        old.shutdown().join();
        assertEquals(Code.CLOSED, old.error().orElseThrow().code());
        assertTrue(successor.ownership("alice").mine());
    }

    /** A step runs no code of the application, so only damage to the machine can fail it. */
    private void errorInAHandover() throws InterruptedException {
        Registration member = found().registration;
        Object host = field(field(member, "exclusive"), "host");
        synchronized (host) {
            ((List<?>) field(field(field(host, "machine"), "keys"), "cleanups")).add(null);
        }
        until(() -> member.error().filter(error -> error.code() == Code.CLOSED).isPresent());
        assertThrows(RegfastException.class, () -> member.acquire("alice"));
        MapScenarios.assertFails(Code.STATE_LOST, client::close);
    }

    private static Object field(Object owner, String name) {
        try {
            Field field = owner.getClass().getDeclaredField(name);
            field.setAccessible(true);
            return field.get(owner);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    private void weightDuringShutdown() throws InterruptedException {
        List<String> keys = IntStream.range(0, 1000).mapToObj(n -> "key" + n).toList();
        KeepingMember a = found();
        a.entries.addAll(keys);
        KeepingMember b = new KeepingMember(client, service("b", 2));
        until(() -> b.registration.handoverStats().received() > 0);
        assertFalse(b.entries.isEmpty());

        CompletableFuture<Void> shutdown = b.registration.shutdown();
        until(() -> a.registration.handoverStats().received() > 0);
        assertEquals(Code.CLOSED, codeOf(b.registration.setWeight(900)));
        shutdown.join();
        assertEquals(Set.copyOf(keys), a.entries);
        assertTrue(keys.stream().allMatch(key -> a.registration.ownership(key).mine()));
    }

    private void largeAndUnreadable() throws InterruptedException {
        List<String> keys = IntStream.range(0, 100).mapToObj(n -> "key" + n).toList();
        KeepingMember a = found();
        KeepingMember b = new KeepingMember(client, service("b", 2));
        until(() -> b.registration.handoverStats().received() > 0);
        List<String> held =
                keys.stream().filter(key -> a.registration.ownership(key).mine()).toList();
        a.entries.addAll(held);
        a.largeKey = held.get(0);
        a.unreadableKey = held.get(1);

        CompletableFuture<Void> shutdown = a.registration.shutdown();
        until(() -> a.entries.equals(Set.of(held.get(1))));
        assertEquals(held.get(0), b.largeKey);
        a.unreadableKey = null;
        shutdown.join();
        assertEquals(Set.copyOf(held), b.entries);
    }

    private KeepingMember found() throws InterruptedException {
        KeepingMember firstMember = new KeepingMember(client, service("a", 1));
        until(() -> firstMember.registration.member().filter(Member::inRing).isPresent());
        return firstMember;
    }

    private void successorWithoutServer() throws InterruptedException {
        Registration predecessor = found().registration;
        Exclusive.StatelessStore store = keys -> {};
        Exclusive exclusive = Exclusive.builder(store).secret(KeepingMember.SECRET).build();
        Service service = service("a", 2).exclusive(exclusive).build();
        Registration successor = client.register(service);
        successor.registered().join();
        assertEquals(Code.NOT_READY, successor.readinessError().orElseThrow().code());
        successor.leaveNow();
        predecessor.close();
    }

    /** A request that does not finish keeps the member from handing over its key. */
    private void closeDuringShutdown() throws InterruptedException {
        Registration a = found().registration;
        Admission request = a.acquire("alice");
        Registration b = new KeepingMember(client, service("b", 2)).registration;
        until(() -> b.handoverStats().received() > 0);
        assertEquals(Optional.empty(), a.readinessError());
        CompletableFuture<Void> shutdown = a.shutdown();
        until(() -> !a.ownership("alice").mine());
        assertEquals(Code.CLOSED, codeOf(a.setWeight(900)));
        MapScenarios.assertFails(Code.STATE_LOST, a::leaveNow);
        a.close(); // the loss has been thrown already
        assertEquals(Code.STATE_LOST, codeOf(shutdown));
        assertEquals(Code.NOT_READY, a.readinessError().orElseThrow().code());
        request.close();
    }

    /** The test pauses the registry until the member has begun to leave. */
    private void drainAfterALostLease() throws InterruptedException {
        Registration member = join(service("a", 1).ttl(TTL).drainDelay(Duration.ofHours(1)));
        System.err.println("has joined");
        until(() -> member.error().filter(error -> error.code() == Code.LEASE_LOST).isPresent());
        CompletableFuture<Void> shutdown = member.shutdown();
        System.err.println("is leaving");
        until(() -> member.member().filter(m -> m.state() == Member.State.DRAINING).isPresent());
        assertFalse(shutdown.isDone());
    }

    private static void block() {
        try {
            new CountDownLatch(1).await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void blockedCallbacks() throws InterruptedException {
        watch.onChange(Scenarios::block);
        Registration member = client.register(service("a", 1).ttl(TTL).build());
        member.onChange(Scenarios::block);
        // A stage of a future that is already complete would block this thread instead.
        List<CompletableFuture<?>> futures =
                List.of(member.registered(), watch.ready(), client.groups(), member.setWeight(5));
        Thread main = Thread.currentThread();
        for (CompletableFuture<?> future : futures) {
            var _ = future.thenRun(() -> blockUnless(main));
        }
        until(() -> member.member().filter(listed -> listed.weight() == 5).isPresent());
        Member before = member.member().orElseThrow();
        Thread.sleep(3 * TTL.toMillis());
        assertEquals(before, member.member().orElseThrow());
        member.setWeight(6).join();
        until(() -> member.member().orElseThrow().weight() == 6);
        assertEquals("a", client.match("web", "alice").join().id());
    }

    private static void blockUnless(Thread thread) {
        if (Thread.currentThread() != thread) {
            block();
        }
    }

    private void closeInCallback() throws InterruptedException {
        Registration member = join(service("a", 1));
        CountDownLatch closed = new CountDownLatch(1);
        watch.onChange(() -> {
            client.close();
            closed.countDown();
        });
        member.setUnhealthy("a change");
        closed.await();
    }

    private void closeInStore() throws InterruptedException {
        CompletableFuture<Registration> member = new CompletableFuture<>();
        CountDownLatch refused = new CountDownLatch(1);
        Exclusive.StatelessStore store =
                keys -> {
                    assertThrows(IllegalStateException.class, member.join()::close);
                    assertThrows(IllegalStateException.class, client::close);
                    refused.countDown();
                };
        member.complete(KeepingMember.register(client, service("a", 1), Exclusive.builder(store)));
        refused.await();
        member.join().leaveNow();
    }

    /** Keeps the heap full for longer than the TTL. */
    private void fillHeap() {
        long end = System.nanoTime() + 2 * TTL.toNanos();
        for (int size = 1 << 20; System.nanoTime() < end; ) {
            try {
                ballast.add(new byte[size]);
            } catch (OutOfMemoryError e) {
                size = Math.max(size / 2, 1);
            }
        }
        ballast.clear();
    }

    /** The attempts at a silent registry end while the heap is full. New ones must follow. */
    private void outOfMemoryInASearch() throws IOException {
        List<Socket> accepted = new ArrayList<>();
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
                Client other = Client.builder("127.0.0.1:" + silent.getLocalPort()).build()) {
            silent.setSoTimeout(30_000);
            other.register(service("a", 1).ttl(TTL).build());
            while (accepted.size() < 6) {
                accepted.add(silent.accept());
                if (accepted.size() == 3) {
                    fillHeap();
                }
            }
        }
    }

    private void outOfMemory() throws InterruptedException {
        Registration member = join(service("a", 1).ttl(TTL));
        fillHeap();
        until(() -> member.error().isEmpty() && watch.state() == ClusterState.CURRENT);
        member.setWeight(7).join();
        until(() -> member.member().filter(m -> m.inRing() && m.weight() == 7).isPresent());
        assertEquals("a", client.match("web", "alice").join().id());
    }
}
