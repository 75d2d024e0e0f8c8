// SPDX-License-Identifier: MIT
package regfast.internal.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.ClusterState.CURRENT;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;
import regfast.Choice;
import regfast.MatchOptions;
import regfast.Owner;
import regfast.internal.Checks;
import regfast.internal.wire.Op;
import regfast.internal.wire.Vectors;

class QueryTest {
    private static final byte[] ALICE = "alice".getBytes(UTF_8);
    private static final Owner FIRST = new Owner("web-1", "10.0.0.1:80", 0, CURRENT);
    private static final Owner SECOND = new Owner("web-2", "10.0.0.2:80", 0, CURRENT);

    private static <T> T exchange(String vector, Query<T> query) throws IOException {
        assertArrayEquals(Vectors.payload(vector + ".request"), query.request().toBytes());
        return query.parser().parse(Vectors.reply(vector + ".reply").result(), CURRENT);
    }

    @Test
    void followsTheVectors() throws IOException {
        byte[] user = "user:0123456789a".getBytes(UTF_8);
        assertEquals(FIRST, exchange("match", Query.match("web", user)));
        List<byte[]> keys = List.of(ALICE, new byte[0], new byte[] {0, -1});
        assertEquals(
                List.of(FIRST, SECOND, FIRST),
                exchange("match_many", Query.matchMany("web", keys).get(0)));
        assertEquals(
                List.of(FIRST, SECOND),
                exchange("owners", Query.owners("web", Op.OWNERS, ALICE, 2)));
        assertEquals(
                new Choice(SECOND, "eu", false),
                exchange("match_with", Query.matchWith("web", ALICE, new MatchOptions("eu", 1))));
        assertEquals(
                new Query.Page(List.of("registry-group", "web"), false),
                exchange("groups", Query.groups("")));
    }

    @Test
    void refusesMoreOwnersThanItHasAskedFor() {
        Query<List<Owner>> query = Query.owners("web", Op.OWNERS, ALICE, 1);
        assertThrows(
                ProtocolException.class,
                () -> query.parser().parse(Vectors.reply("owners.reply").result(), CURRENT));
    }

    @Test
    void everyBatchFitsIntoAFrame() {
        String group = "g".repeat(255);
        for (int size : List.of(0, 61, 62, 63, 32_631, Checks.MAX_KEY_SIZE)) {
            List<byte[]> keys = Collections.nCopies(size > 100 ? 3 : 2049, new byte[size]);
            for (Query<?> batch : Query.matchMany(group, keys)) {
                assertTrue(batch.request().size() <= 65536 - 12);
            }
        }
        assertEquals(3, Query.matchMany(group, Collections.nCopies(2049, ALICE)).size());
    }
}
