// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ProtocolException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import regfast.Member;

class ListedMemberTest {
    /** The offset of the status in the first record of both vectors. */
    private static final int STATUS = 20;

    private static List<byte[]> records(String vector) throws IOException {
        Decoder page = Vectors.reply(vector).result();
        page.bytes(8 + 8 + 1);
        int count = page.u16();
        page.name();
        List<byte[]> records = new ArrayList<>();
        while (records.size() < count) {
            records.add(page.bytes(page.u16()));
        }
        return records;
    }

    @Test
    void readsAllFields() throws IOException {
        Member member = ListedMember.decode(records("members.reply").get(1));
        assertEquals(
                List.of("web-3", "[::1]:80", 65535, Member.State.FAILED, "b", "lease", "crashed"),
                List.of(
                        member.id(),
                        member.address(),
                        member.weight(),
                        member.state(),
                        member.hashKey(),
                        member.source(),
                        member.reason()));
        assertEquals(Duration.ofSeconds(30), member.ttl());
        assertEquals(Instant.parse("2026-01-01T00:00:00Z"), member.since());
        assertEquals(7, member.instance());
        assertEquals("no", member.output());
        assertEquals(Map.of("a", "1", "b", "2"), member.metadata());
        assertFalse(member.inRing());
    }

    @Test
    void readsMarks() throws IOException {
        Member member = ListedMember.decode(records("members.marks.reply").get(0));
        assertEquals(500, member.markedWeight());
        assertEquals(List.of(7L, 0xfedcba9876543210L), member.pins());
        assertTrue(member.rebalancingOff() && member.inRing());
    }

    @Test
    void acceptsTheFieldsFlagsAndStatesOfALaterRelease() throws IOException {
        byte[] record = records("members.marks.reply").get(0);
        Member known = ListedMember.decode(record);
        byte[] later = new Encoder().bytes(record).u64(0).u16(0).u32(-1).toBytes();
        later[STATUS] |= (byte) 0x80;
        assertEquals(known, ListedMember.decode(later));
        later[STATUS] = 0x29;
        assertEquals(Member.State.DRAINING, ListedMember.decode(later).state());
        assertFalse(ListedMember.decode(later).inRing());
    }

    @Test
    void refusesAShortRecordAndPanicModeForAHealthyMember() throws IOException {
        byte[] record = records("members.reply").get(0);
        for (int size = 0; size < record.length; size++) {
            byte[] cut = Arrays.copyOf(record, size);
            assertThrows(ProtocolException.class, () -> ListedMember.decode(cut));
        }
        record[STATUS] = 0x20;
        assertThrows(ProtocolException.class, () -> ListedMember.decode(record));
    }
}
