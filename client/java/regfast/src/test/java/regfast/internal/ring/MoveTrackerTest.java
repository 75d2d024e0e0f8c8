// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.ClusterState.CURRENT;
import static regfast.ClusterState.STALE;

import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import regfast.Move;
import regfast.Moves;

class MoveTrackerTest {
    private final TestMember[] members = TestMember.many(3, 1000);
    private final MoveTracker tracker = new MoveTracker("m0", m -> m.id().equals("m0"), t -> {});
    private String placement = "v2";
    private GroupSnapshot snapshot;

    private GroupSnapshot publish() {
        snapshot = TestMember.snapshot(placement, snapshot, members);
        tracker.update(snapshot, CURRENT, false);
        return snapshot;
    }

    private static boolean isMine(GroupSnapshot snapshot, String key) {
        return snapshot.match(key).id().equals("m0");
    }

    @ParameterizedTest
    @ValueSource(strings = {"v2", "crc32"})
    void aKeyThatWentAndCameBackIsLostAndGained(String name) {
        placement = name;
        assertEquals(Optional.empty(), tracker.poll());
        members[2].inRing = false;
        GroupSnapshot two = publish();
        Moves first = tracker.poll().orElseThrow();
        assertEquals(List.of(), first.lost());
        assertEquals(0.5, first.gained().get(0).share(), 0.15);
        members[2].inRing = true;
        GroupSnapshot three = publish();
        members[2].inRing = false;
        publish();
        Moves moves = tracker.poll().orElseThrow();
        assertEquals(List.of("m2"), moves.lost().stream().map(Move::id).toList());
        assertEquals(moves.lost(), moves.gained());
        for (int i = 0; i < 2000; i++) {
            String key = "key-" + i;
            assertEquals(isMine(two, key), first.isGained(key));
            assertEquals(isMine(two, key) && !isMine(three, key), moves.isLost(key));
            assertEquals(moves.isLost(key), moves.isGained(key));
        }
        assertEquals(Optional.empty(), tracker.poll());
    }

    @Test
    void aPinMovesOnlyItsKey() {
        String key = isMine(publish(), "a") ? "a" : isMine(snapshot, "b") ? "b" : "c";
        boolean wasMine = isMine(snapshot, key);
        tracker.poll();
        members[wasMine ? 1 : 0].pins = List.of(Placement.V2.position(key));
        placement = "v2_exceptions";
        publish();
        Moves moves = tracker.poll().orElseThrow();
        assertEquals(List.of(wasMine, !wasMine), List.of(moves.isLost(key), moves.isGained(key)));
        assertEquals(0x1p-64, (wasMine ? moves.lost() : moves.gained()).get(0).share());
    }

    @Test
    void aLaterTimeMovesAllKeysButAGuessedOneDoesNot() {
        Instant since = members[0].since;
        publish();
        tracker.poll();
        members[0].since = since.minusSeconds(5);
        publish();
        members[0].since = since;
        publish();
        assertEquals(Optional.empty(), tracker.poll());
        members[0].since = since.plusSeconds(5);
        publish();
        assertEquals(0.33, tracker.poll().orElseThrow().lost().get(0).share(), 0.05);
    }

    @Test
    void aTrackerThatIsNotReadLosesAllKeys() {
        for (int i = 0; i < 100; i++) {
            members[1].weight++;
            publish();
        }
        Moves moves = tracker.poll().orElseThrow();
        assertEquals(List.of(new Move("", "", 1)), moves.lost());
        assertTrue(moves.isLost("a") && moves.isGained("a"));
        assertEquals(Optional.empty(), tracker.poll());
    }

    @Test
    void takeWaitsForAChangeOfTheStateOrTheEnd() throws Exception {
        publish();
        assertFalse(tracker.take().wasStale());
        var taken = new FutureTask<>(tracker::take);
        new Thread(taken).start();
        tracker.update(snapshot, STALE, false);
        assertEquals(STALE, taken.get().state());
        tracker.update(snapshot, CURRENT, true);
        assertTrue(tracker.take().wasStale());
        var ended = new FutureTask<>(tracker::take);
        new Thread(ended).start();
        tracker.close();
        assertThrows(ExecutionException.class, ended::get);
    }
}
