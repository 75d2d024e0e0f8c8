// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import regfast.Admission;
import regfast.internal.exclusive.Gate.Use;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.ring.Placement;

class GateTest {
    private static final byte[] KEY = {'a'};

    private long now;

    @Test
    void aRequestThatMayWriteGetsTheWholeLimit() {
        Gate gate = new Gate(1000, false, () -> now, Runnable::run, () -> {});
        gate.admit(new KeySet(Placement.V2, Ranges.ALL), 0);
        Admission read = gate.enter(KEY, Use.REQUEST);
        read.markReadOnly();
        List<Long> readTimes = recordActions(read.retain());
        List<Long> writeTimes = recordActions(gate.enter(KEY, Use.REQUEST));
        List<Long> streamTimes = recordActions(gate.enter(KEY, Use.STREAM));
        gate.admit(new KeySet(Placement.V2, Ranges.NONE), 0);
        while (now != Long.MAX_VALUE) {
            now = gate.cancelStopped(now);
        }
        assertEquals(List.of(0L, 100L), streamTimes);
        assertEquals(List.of(100L, 400L), readTimes);
        assertEquals(List.of(1000L, 1300L), writeTimes);
    }

    private List<Long> recordActions(Admission admission) {
        List<Long> times = new ArrayList<>();
        admission.onKeyMoved(() -> times.add(now));
        admission.onOverdue(() -> times.add(now));
        return times;
    }

    @Test
    void withoutAMapEveryRequestIsAUse() {
        Gate gate = new Gate(1000, false, () -> now, Runnable::run, () -> {});
        gate.admit(new KeySet(Placement.V2, Ranges.ALL), 0);
        gate.track(Ranges.ALL);
        gate.enter(KEY, Use.REQUEST).close();
        assertTrue(gate.takeUsed().contains(Placement.V2.position(KEY)));
    }

    @Test
    void afterALongPauseOnlyAdmittedRequestsGoOnBeforeTheNextStep() {
        Gate gate = new Gate(1000, true, () -> now, Runnable::run, () -> {});
        gate.admit(new KeySet(Placement.V2, Ranges.ALL), 0);
        gate.keepOpenUntil(500);
        Admission request = gate.enter(KEY, Use.REQUEST);

        now = 501;
        assertFalse(gate.isServed(KEY));
        assertNull(gate.enter(KEY, Use.REQUEST));
        assertNotNull(gate.enter(KEY, Use.ACCESS));
        request.close();
        assertNull(gate.enter(KEY, Use.ACCESS));

        gate.keepOpenUntil(1001);
        assertNotNull(gate.enter(KEY, Use.REQUEST));
    }

    @Test
    void noTaskStartsAtADeletedMember() throws InterruptedException {
        Gate gate = new Gate(1000, false, () -> now, Runnable::run, () -> {});
        gate.admit(new KeySet(Placement.V2, Ranges.ALL), 0);
        assertTrue(gate.awaitServed(KEY));
        gate.endTasks();
        assertFalse(gate.awaitServed(KEY));
        assertTrue(gate.isServed(KEY));
    }

    @Test
    void onlyRequestsAdmitAccessesToAStoppedKey() {
        for (Placement next : Placement.values()) {
            Gate gate = new Gate(1000, true, () -> now, Runnable::run, () -> {});
            gate.admit(new KeySet(Placement.V2, Ranges.ALL), 0);
            Admission request = gate.enter(KEY, Use.REQUEST);
            gate.admit(new KeySet(next, Ranges.NONE), 0);
            Admission retained = request.retain();
            request.close();
            assertNull(gate.enter(KEY, Use.REQUEST));
            assertNull(gate.enter(new byte[] {'b'}, Use.ACCESS));

            Admission access = gate.enter(KEY, Use.ACCESS);
            retained.close();
            assertNull(gate.enter(KEY, Use.ACCESS));
            assertFalse(gate.busy(Ranges.ALL).isEmpty());
            access.close();
            assertTrue(gate.busy(Ranges.ALL).isEmpty());
        }
    }
}
