// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.InterruptedIOException;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import regfast.internal.Interrupter;

class BudgetTest {
    private final Budget budget = new Budget();
    private final List<Interrupter> messages =
            Stream.generate(Interrupter::new).limit(Budget.MAX_MESSAGES).toList();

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
        return messages.stream().filter(BudgetTest::isEvicted).toList();
    }

    @Test
    void aFurtherMessageEvictsTheOldestThatIsStillUnproven() {
        messages.forEach(budget::add);
        budget.remove(messages.get(0));
        budget.add(new Interrupter());
        assertEquals(List.of(), evicted());
        budget.add(new Interrupter());
        assertEquals(List.of(messages.get(1)), evicted());
    }
}
