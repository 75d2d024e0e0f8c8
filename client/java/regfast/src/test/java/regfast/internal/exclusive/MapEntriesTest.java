// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.Gson;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.Test;
import regfast.Exclusive.Reason;
import regfast.Keys;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Size;
import regfast.internal.ring.Placement;

class MapEntriesTest extends GateFixture {

    private record Entry(String key, String value, Map<String, String> positions) {}

    private record Selection(
            String name, String placement, List<List<String>> ranges, Set<String> keys) {
        KeySet toKeys() {
            Ranges all = Ranges.NONE;
            for (List<String> range : ranges) {
                all = all.union(Ranges.of(position(range.get(0)), position(range.get(1))));
            }
            return new KeySet(Placement.of(placement), all);
        }
    }

    private record Vectors(List<Entry> entries, List<Selection> selections) {}

    private final EncodedMap<byte[]> map = new EncodedMap<>(bytes -> bytes, bytes -> bytes);
    private final MapEntries entries = attach(map).entries;

    private static long position(String digits) {
        return Long.parseUnsignedLong(digits, 16);
    }

    private Map<String, String> pack(Keys keys) throws IOException {
        Map<String, String> packed = new HashMap<>();
        entries.pack(
                keys,
                (key, value) -> {
                    assertFalse(Thread.holdsLock(entries));
                    assertNull(packed.put(new String(key, UTF_8), HexFormat.of().formatHex(value)));
                });
        return packed;
    }

    @Test
    void agreesWithTheVectors() throws IOException {
        Path file = Path.of(System.getProperty("regfast.root"), "tests/vectors/handover/map.json");
        Vectors vectors = new Gson().fromJson(Files.readString(file), Vectors.class);
        for (Selection selection : vectors.selections()) {
            Map<String, String> selected = new HashMap<>();
            Map<String, String> others = new HashMap<>();
            for (Entry entry : vectors.entries()) {
                assertEquals(
                        position(entry.positions().get(selection.placement())),
                        Keys.position(selection.placement(), entry.key()));
                map.install(entry.key().getBytes(UTF_8), HexFormat.of().parseHex(entry.value()));
                (selection.keys().contains(entry.key()) ? selected : others)
                        .put(entry.key(), entry.value());
            }
            assertEquals(selected, pack(selection.toKeys()), selection.name());
            entries.drop(selection.toKeys());
            assertEquals(others, pack(ALL), selection.name());
            entries.drop(ALL);
            assertEquals(Size.NONE, entries.size());
        }
    }

    @Test
    void aScanContinuesAfterEachChunk() throws IOException {
        for (int i = 0; i < 1000; i++) {
            entries.put(Placement.CRC32, bytes("key-" + i), new byte[1], Schedule.NEVER);
        }
        assertEquals(1000, pack(ALL).size());
        assertEquals(1000, map.keys().size());
        entries.drop(ALL);
        assertEquals(Size.NONE, entries.size());
    }

    @Test
    void refusesASecondEntryAndOneThatCannotBeDecoded() throws IOException {
        byte[] key = {'a'};
        map.install(key, new byte[] {1});
        assertThrows(IOException.class, () -> map.install(key, new byte[] {2}));
        assertEquals(Map.of("a", "01"), pack(ALL));
        EncodedMap<Long> numbers =
                new EncodedMap<>(
                        number -> bytes(number.toString()),
                        digits -> Long.valueOf(new String(digits, UTF_8)));
        MapEntries numberEntries = attach(numbers).entries;
        assertThrows(NumberFormatException.class, () -> numbers.install(key, key));
        assertEquals(Size.NONE, numberEntries.size());
    }

    @Test
    void aConflictKeepsTheValues() throws IOException {
        List<String> calls = new ArrayList<>();
        map.install(new byte[1], new byte[1]);
        map.conflict(ALL, Reason.CONFLICT);
        map.onReset = (keys, reason) -> calls.add("reset " + entries.size().entries());
        map.onConflict = (keys, reason) -> calls.add("conflict " + entries.size().entries());
        map.conflict(ALL, Reason.CONFLICT);
        assertEquals(List.of("conflict 1"), calls);
    }

    @Test
    void anIndexInAnotherPlacementMustVisitAllPositions() {
        Keys keys = Keys.of("alice");
        long position = Keys.position("v2", "alice");
        assertTrue(keys.includes("alice") && !keys.includes("bob"));
        assertEquals(List.of(new Keys.Range(position, position)), keys.ranges("v2"));
        assertEquals(List.of(new Keys.Range(0, -1)), keys.ranges("crc32"));
        assertEquals(List.of(), Keys.of().ranges("crc32"));
    }
}
