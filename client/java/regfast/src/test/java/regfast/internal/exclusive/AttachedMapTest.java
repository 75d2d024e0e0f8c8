// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import org.junit.jupiter.api.Test;
import regfast.Admission;
import regfast.ExclusiveMap.RemainingEntry;
import regfast.Keys;
import regfast.RegfastException;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Remaining;
import regfast.internal.ring.Placement;

class AttachedMapTest extends GateFixture {
    private static final String PAST = Instant.MIN.toString();

    private final EncodedMap<String> map =
            new EncodedMap<>(GateFixture::bytes, encoded -> new String(encoded, UTF_8));
    private AttachedMap<String> values;

    /** Throws for a value that is no time. */
    private static Optional<Instant> dueOf(String value) {
        return value.equals("never") ? Optional.empty() : Optional.of(Instant.parse(value));
    }

    private void startExpiry() {
        map.setDue(AttachedMapTest::dueOf);
        values = attach(map);
    }

    private void startTimers(BiFunction<String, String, Optional<String>> onDue) {
        map.setOnDue(onDue);
        startExpiry();
    }

    private void put(String key, String value) {
        values.update(key, old -> Optional.of(value));
    }

    private void assertKeys(String... expected) {
        assertEquals(List.of(expected), map.keys().stream().sorted().toList());
    }

    @Test
    void onDueNeedsDueAndBothPrecedeTheRegistration() {
        map.setOnDue((key, value) -> Optional.empty());
        assertThrows(IllegalArgumentException.class, () -> attach(map));
        assertKeys();
        startExpiry();
        assertThrows(IllegalStateException.class, () -> map.setDue(AttachedMapTest::dueOf));
    }

    @Test
    @SuppressWarnings("NullOptional")
    void onlySuccessfulWritesAreUses() throws Exception {
        startTimers((key, value) -> Optional.of("never"));
        map.install(bytes("a"), bytes(PAST));
        until(() -> values.get("a").equals(Optional.of("never")));
        gate.enter(bytes("a"), Gate.Use.STREAM).close();
        assertThrows(NullPointerException.class, () -> values.update("a", old -> null));
        assertKeys("a");
        assertEquals(Ranges.NONE, gate.takeUsed());

        values.update("a", old -> Optional.empty());
        put("b", "never");
        values.delete("c");
        assertKeys("b");
        assertEquals(Keys.of("a", "b", "c"), new KeySet(Placement.V2, gate.takeUsed()));
    }

    @Test
    void aFailingDueFailsNeitherAnUpdateNorATransfer() throws Exception {
        startExpiry();
        put("updated", "no time");
        map.install(bytes("installed"), bytes("no time"));
        until(() -> values.timers.failureCount() >= 4);
        assertKeys("installed", "updated");
    }

    @Test
    void aTimerThatFailsOrStaysDueKeepsItsValueAndWaitsLongerEachTime() throws Exception {
        Map<String, List<Instant>> calls = new HashMap<>();
        for (String key : List.of("error", "now", "null", "unchanged")) {
            calls.put(key, new CopyOnWriteArrayList<>());
        }
        startTimers((key, value) -> {
            calls.get(key).add(Instant.now());
            return switch (key) {
                case "error" -> throw new AssertionError("a bug in a timer");
                case "null" -> null;
                case "now" -> Optional.of(Instant.now().toString());
                default -> Optional.of(value);
            };
        });
        calls.keySet().forEach(key -> put(key, PAST));
        until(() -> {
            // An update that keeps the due time must not shorten the delay.
            put("error", PAST);
            return calls.values().stream().allMatch(times -> times.size() >= 4);
        });
        for (List<Instant> times : calls.values()) {
            assertTrue(Duration.between(times.get(2), times.get(3)).toMillis() >= 400);
        }
        assertTrue(values.timers.failureCount() >= 6);
        assertKeys("error", "now", "null", "unchanged");
    }

    @Test
    void timersThatHangDelayNoOtherKeyButKeepTheirOwn() throws Exception {
        CompletableFuture<Optional<String>> result = new CompletableFuture<>();
        AtomicLong calls = new AtomicLong();
        startTimers((key, value) -> {
            calls.incrementAndGet();
            return result.join();
        });
        for (int i = 0; i < 40; i++) {
            put("key-" + i, PAST);
        }
        until(() -> calls.get() == 40);
        assertEquals(Optional.of(PAST), values.get("key-0"));
        gate.admit(NONE, 0);
        assertEquals(40, gate.busy(Ranges.ALL).size());
        result.complete(Optional.empty());
        until(() -> gate.busy(Ranges.ALL).isEmpty());
        assertEquals(0, map.size());
    }

    @Test
    void anAbandonedTimerReleasesItsKeyAndStoresNothing() throws Exception {
        CompletableFuture<Optional<String>> result = new CompletableFuture<>();
        AtomicLong calls = new AtomicLong();
        startTimers((key, value) -> {
            calls.incrementAndGet();
            return result.join();
        });
        put("kept", PAST);
        put("written", PAST);
        until(() -> calls.get() == 2);
        values.timers.stop();
        put("late", PAST);
        values.timers.abandonCalls();
        put("written", "never");
        gate.admit(NONE, 0);
        until(() -> gate.busy(Ranges.ALL).isEmpty());

        result.complete(Optional.empty());
        // Closing waits for the abandoned calls.
        threads.close();
        assertEquals(3, map.size());
        assertEquals(2, calls.get());
        assertEquals(2, values.timers.failureCount());
    }

    @Test
    void onlyTheUnexpiredValuesOfTheRemainingKeysRemain() {
        assertThrows(IllegalStateException.class, map::remaining);
        startExpiry();
        values.timers.stop();
        List.of("certain", "sent", "sample").forEach(key -> put(key, "never"));
        put("expired", PAST);
        assertThrows(IllegalStateException.class, map::remaining);
        KeySet stored = (KeySet) Keys.of("certain", "sent", "expired");
        KeySet sent = (KeySet) Keys.of("sent");
        values.close(new Remaining(stored, sent.ranges()));
        assertThrows(RegfastException.class, () -> values.delete("certain"));

        Map<String, Boolean> doubts = new HashMap<>();
        for (RemainingEntry<String> entry : map.remaining()) {
            assertEquals("never", entry.value());
            doubts.put(entry.key(), entry.inDoubt());
        }
        assertEquals(Map.of("certain", false, "sent", true), doubts);
    }

    @Test
    void aRemainingKeyKeepsBytesThatAreNotUtf8() throws Exception {
        startExpiry();
        byte[] key = {'k', (byte) 0xff};
        map.install(key.clone(), bytes("never"));
        values.close(new Remaining(new KeySet(Placement.V2, Ranges.ALL), Ranges.NONE));

        RemainingEntry<String> entry = map.remaining().get(0);
        entry.keyBytes()[0] = 'x';
        assertArrayEquals(key, entry.keyBytes());
    }

    @Test
    void aStoppedKeyIsNotListedAndExpiresOnlyWhenItIsServedAgain() throws Exception {
        startExpiry();
        put("permanent", "never");
        Admission request = gate.enter(bytes("stopped"), Gate.Use.REQUEST);
        gate.admit((KeySet) Keys.of("served"), 0);
        put("stopped", PAST);
        assertEquals(Optional.empty(), values.get("stopped"));
        put("served", Instant.now().plusMillis(50).toString());
        until(() -> values.entries.get(Placement.V2, bytes("served")) == null);
        assertEquals(2, map.size());
        assertKeys();

        request.close();
        gate.admit(ALL, 0);
        assertKeys("permanent");
        until(() -> map.size() == 1);
    }

    @Test
    void aTimerWaitsForTheStepAfterALongPause() throws Exception {
        startExpiry();
        gate.keepOpenUntil(-1);
        map.install(bytes("a"), bytes(PAST));
        Thread.sleep(50);
        assertEquals(1, map.size());
        gate.keepOpenUntil(1);
        until(() -> map.size() == 0);
    }

    @Test
    void aTimerFollowsItsValueAndFiresOnceButNotEarly() throws Exception {
        List<Instant> firings = new CopyOnWriteArrayList<>();
        startTimers((key, value) -> {
            firings.add(Instant.now());
            return Optional.empty();
        });
        // An admitted request can write its stopped key, whose timer cannot fire meanwhile.
        Admission request = gate.enter(bytes("postponed"), Gate.Use.REQUEST);
        gate.admit(NONE, 0);
        put("postponed", PAST);
        put("postponed", Instant.MAX.minusSeconds(1).toString());
        request.close();
        gate.admit(ALL, 0);

        Instant due = Instant.now().plusMillis(100);
        put("advanced", due.plusSeconds(3600).toString());
        put("advanced", due.toString());
        until(() -> values.get("advanced").isEmpty());
        assertKeys("postponed");
        assertEquals(1, firings.size());
        assertFalse(firings.get(0).isBefore(due));
    }
}
