// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import regfast.internal.Threads;

class ReplicaTest {
    @Test
    void aNotificationThatHasFailedIsRepeatedOnce() {
        Replica replica = new Replica(new Threads());
        AtomicInteger calls = new AtomicInteger();
        replica.listeners.addDirect(() -> {
            if (calls.incrementAndGet() == 1) {
                throw new OutOfMemoryError();
            }
        });
        assertThrows(OutOfMemoryError.class, () -> replica.change(view -> View.CLOSED));
        replica.change(view -> view);
        replica.change(view -> view);
        assertEquals(2, calls.get());
    }
}
