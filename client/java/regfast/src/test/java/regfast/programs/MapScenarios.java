// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.programs.Scenarios.until;

import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.junit.jupiter.api.function.Executable;
import regfast.Admission;
import regfast.Client;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.KeyTask;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.testing.TestRegistry;

/** Checks the map and tasks with a {@link TestRegistry}. The argument is the placement. */
public final class MapScenarios {
    private static final int KEYS = 20_000; // they need several batches

    private final ExclusiveMap<Long> first = newCounts();
    private final ExclusiveMap<Long> second = newCounts();
    private final Client client;
    private final String placement;

    private MapScenarios(Client client, String placement) {
        this.client = client;
        this.placement = placement;
    }

    public static void main(String[] arguments) throws Exception {
        IOException refusal = assertThrows(IOException.class, () -> TestRegistry.start("-unheard"));
        assertTrue(refusal.getMessage().contains("unheard"), refusal.getMessage());
        try (TestRegistry registry = TestRegistry.start();
                Client client =
                        Client.builder(registry.address())
                                .timeout(Duration.ofSeconds(30))
                                .build()) {
            new MapScenarios(client, arguments[0]).checkAll();
        }
        assertEquals(0, ProcessHandle.current().children().count());
    }

    static ExclusiveMap<Long> newCounts() {
        return new ExclusiveMap<>(
                count -> count.toString().getBytes(UTF_8),
                digits -> Long.valueOf(new String(digits, UTF_8)));
    }

    static long add(ExclusiveMap<Long> counts, String key) {
        return counts.update(key, count -> count.orElse(0L) + 1);
    }

    static void assertFails(Code code, Executable call) {
        assertEquals(code, assertThrows(RegfastException.class, call).code());
    }

    private Registration join(String group, int port, ExclusiveMap<?> map)
            throws InterruptedException {
        Service.Builder service =
                Service.builder(group, "m" + port, "127.0.0.1:" + port)
                        .placement(placement)
                        .drainDelay(Duration.ofMillis(10));
        Registration member = KeepingMember.register(client, service, Exclusive.builder(map));
        until(() ->
                member.readinessError().isEmpty()
                        && member.member().filter(regfast.Member::inRing).isPresent());
        return member;
    }

    private static Future<?> inBackground(Runnable action) {
        return CompletableFuture.runAsync(action, task -> new Thread(task).start());
    }

    private void checkAll() throws Exception {
        assertFails(Code.NOT_READY, () -> first.get("a"));
        Registration firstMember = join("counts", 1, first);
        assertThrows(IllegalArgumentException.class, () -> join("counts", 2, first));
        updatesAreAtomic();
        runEndsAfterItsTask(firstMember);
        Registration successor = aTaskSavesBeforeItsKeyMoves(firstMember);
        aClosedMapStaysClosed(successor);
        valuesAreCopiedAndLimited();
        aFailedTimerIsCountedAndRepeated();
        aResetCannotUseTheMap();
        leavingAtOnceLeavesValuesInDoubt();
    }

    private void updatesAreAtomic() throws Exception {
        Runnable adding = () -> IntStream.range(0, 2000).forEach(i -> add(first, "a"));
        Future<?> other = inBackground(adding);
        adding.run();
        other.get();
        assertThrows(NullPointerException.class, () -> first.update("a", count -> null));
        assertThrows(
                IllegalStateException.class, () -> first.update("a", count -> add(first, "a")));
        assertFails(Code.INVALID, () -> add(first, "a".repeat(65265)));
        assertEquals(Optional.of(4000L), first.get("a"));
        first.delete("a");
        assertEquals(Optional.empty(), first.get("a"));
    }

    /** Waits for an interrupt, and counts while it is set. */
    private void addAfterInterrupt(String key) {
        assertThrows(InterruptedException.class, () -> Thread.sleep(Long.MAX_VALUE));
        Thread.currentThread().interrupt();
        add(first, key);
    }

    private void runEndsAfterItsTask(Registration member) {
        Thread caller = Thread.currentThread();
        KeyTask endsItsCaller =
                () -> {
                    long run = add(first, "a");
                    if (run == 1) {
                        return;
                    }
                    if (run == 2) {
                        throw new ArithmeticException();
                    }
                    caller.interrupt();
                    addAfterInterrupt("a");
                };
        assertThrows(InterruptedException.class, () -> member.run("a", endsItsCaller));
        assertEquals(Optional.of(4L), first.get("a"));
        assertEquals(1, member.handoverStats().tasksFailed());
        first.delete("a");
    }

    private Registration aTaskSavesBeforeItsKeyMoves(Registration firstMember) throws Exception {
        List<String> keys = IntStream.range(0, KEYS).mapToObj(i -> "key-" + i).toList();
        keys.forEach(key -> add(first, key));
        CountDownLatch started = new CountDownLatch(1);
        KeyTask task =
                () -> {
                    started.countDown();
                    addAfterInterrupt("task");
                };
        Future<?> run =
                inBackground(() -> assertFails(Code.CLOSED, () -> firstMember.run("task", task)));
        started.await();

        Registration successor = join("counts", 2, second);
        String moved =
                keys.stream()
                        .filter(key -> successor.ownership(key).mine())
                        .findAny()
                        .orElseThrow();
        assertFails(Code.MISDIRECTED, () -> add(first, moved));
        firstMember.shutdown().join();
        run.get();
        assertFails(Code.CLOSED, () -> first.get("task"));
        assertEquals(Optional.of(1L), second.get("task"));
        keys.forEach(key -> assertEquals(Optional.of(1L), second.get(key)));
        assertEquals(List.of(0, KEYS + 1), List.of(first.size(), second.size()));
        assertEquals(KEYS + 1, second.keys().size());
        assertTrue(firstMember.handoverStats().sent() > 2);
        return successor;
    }

    private void aClosedMapStaysClosed(Registration member) {
        Admission request = member.acquire("task");
        assertFails(
                Code.CLOSED,
                () ->
                        second.update(
                                "task",
                                count -> {
                                    member.leaveNow();
                                    return 7L;
                                }));
        assertEquals(Optional.of(1L), second.get("task"));
        request.close();
        assertEquals(List.of(), first.remaining());
        assertEquals(KEYS + 1, second.remaining().size());
        second.remaining().forEach(entry -> assertEquals(1L, entry.value()));
        assertThrows(IllegalArgumentException.class, () -> join("again", 3, second));
        assertFails(Code.CLOSED, () -> add(second, "task"));
    }

    private void aFailedTimerIsCountedAndRepeated() throws InterruptedException {
        ExclusiveMap<Long> divisors = newCounts();
        divisors.due(divisor -> divisor < 10 ? Optional.of(Instant.EPOCH) : Optional.empty());
        divisors.onDue((key, divisor) -> Optional.of(100 / divisor));
        Registration member = join("divisors", 5, divisors);
        divisors.update("a", old -> 0L);
        until(() -> member.handoverStats().timersFailed() > 0);
        divisors.update("a", old -> 2L);
        until(() -> divisors.get("a").equals(Optional.of(50L)));
        divisors.updateOrDelete("a", old -> Optional.empty());
        assertEquals(List.of(), divisors.keys());
    }

    private void aResetCannotUseTheMap() throws Exception {
        ExclusiveMap<Long> counts = newCounts();
        CompletableFuture<List<Exception>> errors = new CompletableFuture<>();
        Runnable restore = () -> add(counts, "a");
        counts.onConflict((keys, reason) -> {});
        counts.onReset((keys, reason) -> {
            Exception direct = assertThrows(IllegalStateException.class, restore::run);
            Exception indirect = assertThrows(ExecutionException.class, inBackground(restore)::get);
            errors.complete(List.of(direct, indirect));
        });
        Service.Builder service =
                Service.builder("resets", "m6", "127.0.0.1:6")
                        .handoverTimeout(Duration.ofSeconds(2));
        Registration member =
                client.register(
                        service.exclusive(
                                        Exclusive.builder(counts)
                                                .secret(KeepingMember.SECRET)
                                                .build())
                                .build());
        until(errors::isDone);
        for (Exception error : errors.get()) {
            assertTrue(error.getMessage().contains("must not use the map"), error.getMessage());
        }
        member.close();
    }

    private void leavingAtOnceLeavesValuesInDoubt() throws InterruptedException {
        ExclusiveMap<Long> counts = newCounts();
        Registration member = join("doubts", 7, counts);
        IntStream.range(0, 100).forEach(i -> add(counts, "key-" + i));
        Registration other = join("doubts", 8, newCounts());
        RegfastException loss = assertThrows(RegfastException.class, member::leaveNow);
        assertTrue(loss.getMessage().contains("ExclusiveMap.remaining"), loss.getMessage());
        assertEquals(
                List.of(true),
                counts.remaining().stream().map(entry -> entry.inDoubt()).distinct().toList());
        other.close();
    }

    private void valuesAreCopiedAndLimited() throws InterruptedException {
        ExclusiveMap<byte[]> arrays = new ExclusiveMap<>(bytes -> bytes, bytes -> bytes);
        join("arrays", 4, arrays);
        arrays.update("a", old -> new byte[] {1})[0] = 2;
        arrays.get("a").orElseThrow()[0] = 3;
        assertFails(Code.INVALID, () -> arrays.update("a", old -> new byte[(16 << 20) + 1]));
        assertEquals(1, arrays.get("a").orElseThrow()[0]);
    }
}
