// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.code_intelligence.jazzer.junit.FuzzTest;
import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.ProtocolException;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.provider.MethodSource;
import regfast.Member;
import regfast.RegfastException;
import regfast.internal.Names;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Encoder;
import regfast.internal.wire.Op;
import regfast.internal.wire.Reply;

class UpdatesTest {
    private static final long BUDGET = 1 << 20;

    // The members and digests of "Digests" in docs/reference/binary-protocol.md.
    private static final byte[] A = member("a", "10.0.0.1:80", 1000, "", new Encoder());
    private static final byte[] B = member("b", "10.0.0.2:80", 65535, "", new Encoder());
    private static final byte[] D = member("a", "10.0.0.1:80", 2, "cache1:80", new Encoder());
    private static final byte[] E =
            member(
                    "a",
                    "10.0.0.1:80",
                    1000,
                    "",
                    new Encoder()
                            .u16(0)
                            .u16(1)
                            .u64(0x4da10dd61a0116b0L)
                            .u64(0)
                            .u16(3)
                            .bytes(Names.bytes("0c1")));
    private static final long A_AND_B = 0x03c22625c833d1a8L;
    private static final long ONLY_D = 0x25a17699ff0b46f1L;
    private static final long E_AND_B = 0x27e524ad7863b054L;

    private static final int SNAPSHOT = 1;
    private static final int MORE = 1 << 8;

    private final Updates updates = new Updates(Listing.empty("web"), BUDGET);

    private static byte[] member(String id, String address, int weight, String key, Encoder marks) {
        Encoder record = new Encoder().name(id).name(address).u16(weight).u8(0).name(key);
        record.u16(0).u32(0).u64(0).u64(0).name("").u16(0).u8(0).bytes(marks.toBytes());
        return new Encoder().u8(0).u16(record.size()).bytes(record.toBytes()).toBytes();
    }

    private static byte[] removal(String id) {
        return new Encoder().u8(1).name(id).toBytes();
    }

    private static byte[] page(int flags, String placement, long digest, byte[]... changes) {
        Encoder page = new Encoder().u64(7).u64(1).u64(digest).u16(flags).u16(changes.length);
        page.name(placement);
        Stream.of(changes).forEach(page::bytes);
        return page.toBytes();
    }

    private void apply(byte[] page) throws ProtocolException {
        updates.apply(new Decoder(page));
    }

    private List<String> ids() {
        return updates.received().members().stream().map(Member::id).toList();
    }

    @Test
    void verifiesTheDigestsOfAllKindsOfPlacements() throws ProtocolException {
        apply(page(SNAPSHOT, "v2", A_AND_B, A, B));
        apply(page(SNAPSHOT, "nginx", ONLY_D, D));
        apply(page(SNAPSHOT, "v2_exceptions", E_AND_B, E, B));
        assertThrows(ProtocolException.class, () -> apply(page(SNAPSHOT, "v2", A_AND_B, A)));
    }

    @Test
    void switchesOnlyAfterTheLastPage() throws ProtocolException {
        apply(page(SNAPSHOT | MORE, "v2", A_AND_B, B));
        assertFalse(updates.isComplete());
        assertEquals(List.of(), ids());
        apply(page(0, "v2", A_AND_B, removal("b"), A, removal("unknown"), B));
        assertEquals(List.of("a", "b"), ids());

        Listing before = updates.received();
        apply(page(0, "v2", A_AND_B));
        assertSame(before, updates.received());
        apply(page(0, "v2", 0, removal("a"), removal("b")));
        assertEquals(List.of(), ids());
    }

    @Test
    void aSnapshotAbandonsAnIncompleteUpdate() throws ProtocolException {
        apply(page(SNAPSHOT | MORE, "v2", A_AND_B, B));
        apply(page(SNAPSHOT, "nginx", ONLY_D, D));
        assertEquals(List.of("a"), ids());
    }

    @Test
    void changesNeedASnapshotOfTheirPlacement() throws ProtocolException {
        assertThrows(ProtocolException.class, () -> apply(page(0, "v2", A_AND_B, A, B)));
        apply(page(SNAPSHOT, "v2", 0));
        assertThrows(ProtocolException.class, () -> apply(page(0, "nginx", ONLY_D, D)));
    }

    @Test
    void anEndlessUpdateExceedsTheBudget() {
        RegfastException error =
                assertThrows(
                        RegfastException.class,
                        () -> {
                            apply(page(SNAPSHOT | MORE, "v2", 0));
                            for (int i = 0; i < BUDGET; i++) {
                                apply(page(MORE, "v2", 0, removal("m" + i)));
                            }
                        });
        assertEquals(RegfastException.Code.LIMIT, error.code());
        assertTrue(error.getMessage().contains("maxCopyMemory"));
    }

    private static byte[] stream(byte[]... pages) {
        Encoder out = new Encoder();
        for (byte[] page : pages) {
            out.u32(page.length).u8(Op.WATCH).u8(0).u16(0).u32(1).bytes(page);
        }
        return out.toBytes();
    }

    static Stream<byte[]> seeds() {
        return Stream.of(
                stream(page(SNAPSHOT, "v2", A_AND_B, A, B), page(0, "v2", 0, removal("a"))),
                stream(page(SNAPSHOT | MORE, "v2", 0, A), page(0, "v2", A_AND_B, B)),
                stream(page(SNAPSHOT, "nginx", ONLY_D, D)),
                stream(page(SNAPSHOT, "crc32", 0, D)),
                stream(page(SNAPSHOT, "v2_exceptions", E_AND_B, E, B)));
    }

    /** Whatever a registry sends gives a usable snapshot, or one of the two expected errors. */
    @MethodSource("seeds")
    @FuzzTest
    void fuzzWatchStream(byte[] bytes) {
        Updates fuzzed = new Updates(Listing.empty("web"), BUDGET);
        DataInputStream in = new DataInputStream(new ByteArrayInputStream(bytes));
        try {
            while (true) {
                fuzzed.apply(Reply.read(in).result());
                check(fuzzed.received());
            }
        } catch (IOException | RegfastException expected) {
            check(fuzzed.received());
        }
    }

    private static void check(Listing listing) {
        List<Member> members = listing.members();
        for (int i = 1; i < members.size(); i++) {
            assertTrue(Names.BYTEWISE.compare(members.get(i - 1).id(), members.get(i).id()) < 0);
        }
        GroupSnapshot snapshot =
                GroupSnapshot.of("web", listing.placement(), members, 0, 0, 0, null, BUDGET);
        if (snapshot.ring().isComputed()) {
            assertTrue(snapshot.match("alice").inRing());
        }
    }
}
