// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.time.Duration;
import java.util.Objects;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import regfast.Admission;
import regfast.Service;
import regfast.internal.Deadline;
import regfast.internal.Threads;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.handover.MemberLog;
import regfast.internal.ring.Placement;

/** A gate without a machine, so that a test decides which keys are served. */
abstract class GateFixture {
    static final KeySet ALL = new KeySet(Placement.V2, Ranges.ALL);
    static final KeySet NONE = new KeySet(Placement.V2, Ranges.NONE);
    static final Duration TIMEOUT = Duration.ofMinutes(2);

    final Threads threads = new Threads();
    final MemberLog log = new MemberLog(Service.builder("web", "a", ":1").build());

    /** The clock of the gate stays at 0. */
    final Gate gate = new Gate(TIMEOUT.toNanos(), true, () -> 0, threads.callbacks(), () -> {});

    @BeforeEach
    void serveAllKeys() {
        gate.admit(ALL, 0);
        gate.track(Ranges.ALL);
    }

    @AfterEach
    void leave() {
        gate.end(0);
        threads.close();
    }

    <V> AttachedMap<V> attach(EncodedMap<V> map) {
        Function<byte[], Admission> admit =
                key -> Objects.requireNonNull(gate.enter(key, Gate.Use.ACCESS));
        AttachedMap<V> attached = map.attach(gate, admit, TIMEOUT, new Warnings(log));
        attached.timers.start(threads);
        return attached;
    }

    static byte[] bytes(String text) {
        return text.getBytes(UTF_8);
    }

    static void until(BooleanSupplier condition) throws InterruptedException {
        Deadline deadline = Deadline.after(TIMEOUT);
        while (!condition.getAsBoolean()) {
            assertFalse(deadline.hasPassed(), "the condition has not become true");
            Thread.sleep(5);
        }
    }
}
