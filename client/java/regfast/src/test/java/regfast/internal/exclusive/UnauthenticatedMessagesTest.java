// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.InterruptedIOException;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import regfast.internal.Interrupter;

class UnauthenticatedMessagesTest {
    private final UnauthenticatedMessages unauthenticated = new UnauthenticatedMessages();
    private final List<Interrupter> messages =
            Stream.generate(Interrupter::new).limit(UnauthenticatedMessages.MAX_MESSAGES).toList();

    private static boolean isEvicted(Interrupter message) {
        try {
            message.enter();
            message.exit();
            return false;
        } catch (InterruptedIOException e) {
            return true;
        }
    }

    private List<Interrupter> evicted() {
        return messages.stream().filter(UnauthenticatedMessagesTest::isEvicted).toList();
    }

    @Test
    void aFurtherMessageEvictsTheOldest() {
        messages.forEach(unauthenticated::add);
        unauthenticated.remove(messages.get(0));
        unauthenticated.add(new Interrupter());
        assertEquals(List.of(), evicted());
        unauthenticated.add(new Interrupter());
        assertEquals(List.of(messages.get(1)), evicted());
    }
}
