// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;
import regfast.Exclusive;
import regfast.Exclusive.Reason;
import regfast.Keys;
import regfast.Service;
import regfast.internal.exclusive.rules.Cleanup;
import regfast.internal.exclusive.rules.Envelope;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Host;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.exclusive.rules.MessageWriter;
import regfast.internal.exclusive.rules.PackResult;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Size;
import regfast.internal.exclusive.rules.TestMessages;
import regfast.internal.handover.MemberLog;
import regfast.internal.ring.Placement;

/** How the library calls a store, and what its faults cost. */
class StoreTest {
    private static final KeySet ALL = new KeySet(Placement.V2, Ranges.ALL);

    private final List<String> calls = new ArrayList<>();
    private final ByteArrayOutputStream sent = new ByteArrayOutputStream();

    private interface Pack {
        void addTo(Exclusive.Sink sink) throws IOException;
    }

    private class Plain implements Exclusive.Store {
        Pack pack;

        @Override
        public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
            calls.add(keys.isCopy() ? "copy" : "transfer");
            pack.addTo(sink);
        }

        @Override
        public void install(byte[] key, byte[] value) {}

        @Override
        public void drop(Keys keys) {
            calls.add("drop");
        }
    }

    private class Resetting extends Plain {
        @Override
        public void reset(Keys keys, Reason reason) {
            calls.add("reset");
        }
    }

    private final class Reconciling extends Resetting {
        @Override
        public void conflict(Keys keys, Reason reason) {
            calls.add("conflict");
        }
    }

    private List<String> conflictAt(Exclusive.Store store) {
        calls.clear();
        MachineHost.clean(store, new Cleanup(ALL, Reason.CONFLICT));
        return calls;
    }

    @Test
    void resetNeedsConflict() {
        assertThrows(IllegalArgumentException.class, Exclusive.builder(new Resetting())::build);
        Exclusive.Store complete = new Reconciling();
        assertEquals(complete, Exclusive.builder(complete).build().store());
    }

    @Test
    void aConflictDropsOnlyCaches() {
        Exclusive.StatelessStore cache = keys -> calls.add("drop");
        assertEquals(List.of("drop"), conflictAt(cache));
        assertEquals(List.of(), conflictAt(new Plain()));
        assertEquals(List.of("conflict"), conflictAt(new Reconciling()));
    }

    private PackResult pack(Kind kind, Pack pack) throws IOException {
        Envelope envelope = TestMessages.envelope(kind, Ranges.ALL);
        Plain store = new Plain();
        store.pack = pack;
        MessageWriter writer = new MessageWriter(sent, envelope, "");
        Warnings warnings = new Warnings(new MemberLog(Service.builder("web", "a", ":1").build()));
        PackResult result =
                new Packer(TestMessages.message(envelope), writer, Duration.ofHours(1), warnings)
                        .pack(store);
        writer.finish();
        return result;
    }

    @Test
    void anOversizedEntryIsOnlyMarked() throws IOException {
        byte[] key = new byte[MessageReader.MAX_KEY_SIZE + 1];
        long position = Placement.V2.position(key);
        assertEquals(
                new PackResult(false, false, Size.NONE, Ranges.of(position, position)),
                pack(Kind.TRANSFER, sink -> sink.add(key, key)));
        MessageReader reader = TestMessages.open(sent.toByteArray(), "");
        assertTrue(reader.next() && reader.isOversized());
        assertEquals(position, reader.position());
        assertEquals(List.of("transfer"), calls);
    }

    @Test
    void anUnreadableKeyIsOnlyMarked() throws IOException {
        assertEquals(
                new PackResult(false, true, Size.NONE, Ranges.NONE),
                pack(Kind.TRANSFER, sink -> sink.leaveOut("key", new IOException("a bad block"))));
        MessageReader reader = TestMessages.open(sent.toByteArray(), "");
        assertTrue(reader.next() && reader.isOversized());
        assertEquals(Placement.V2.position("key"), reader.position());
    }

    @Test
    void aFullSampleEndsThePackingWithoutAFailure() throws IOException {
        Pack many =
                sink -> {
                    for (int i = 0; i < 100; i++) {
                        sink.add("key", new byte[1]);
                        calls.add("added");
                    }
                };
        Size full = new Size(Host.SAMPLE_ENTRIES, 4L * Host.SAMPLE_ENTRIES);
        assertEquals(new PackResult(false, false, full, Ranges.NONE), pack(Kind.SAMPLE, many));
        assertEquals("copy", calls.get(0));
        assertEquals(Host.SAMPLE_ENTRIES, Collections.frequency(calls, "added"));
    }

    @Test
    void anErrorFailsOnlyTheMessage() throws IOException {
        Pack broken =
                sink -> {
                    throw new AssertionError("a bug in pack");
                };
        assertTrue(pack(Kind.TRANSFER, broken).hasFailed());
    }

    @Test
    void aMessageGetsNoEndMarkAfterAFailedEntry() {
        Pack swallowing =
                sink -> assertThrows(NullPointerException.class, () -> sink.add("key", null));
        assertThrows(IOException.class, () -> pack(Kind.TRANSFER, swallowing));
    }
}
