// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static regfast.ClusterState.CURRENT;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import regfast.Owner;

class VectorsTest {
    private static final Path ROOT = Path.of(System.getProperty("regfast.root"));

    @Test
    void theManualsVectors() throws IOException {
        Map<String, GroupSnapshot> sets = new HashMap<>();
        int checked = 0;
        for (String line : Files.readAllLines(ROOT.resolve("docs/reference/placements.md"))) {
            List<String> words = List.of(line.split(" "));
            if (line.startsWith("hash ") && words.size() == 4) {
                Placement placement = Placement.of(words.get(1));
                long position = placement.position(unquote(words.get(2)));
                long hash = placement == Placement.V2 ? position : ~position >>> 32;
                assertEquals(Long.parseUnsignedLong(words.get(3), 16), hash, line);
                checked++;
            } else if (line.startsWith("set ")) {
                sets.put(words.get(1), ring(words.get(2), words.subList(3, words.size())));
            } else if (line.startsWith("owners ") && sets.containsKey(words.get(1))) {
                check(
                        sets.get(words.get(1)),
                        unquote(words.get(2)),
                        4,
                        words.subList(4, words.size()));
                checked++;
            }
        }
        assertTrue(checked >= 103, "vectors: " + checked);
    }

    @Test
    void v2() throws IOException {
        Map<String, GroupSnapshot> rings = new HashMap<>();
        for (String line : Files.readAllLines(ROOT.resolve("tests/vectors/placements/v2.tsv"))) {
            if (!line.startsWith("#")) {
                String[] fields = line.split("\t", -1);
                GroupSnapshot snapshot =
                        rings.computeIfAbsent(
                                fields[0], all -> ring("v2", List.of(all.split(","))));
                check(snapshot, fields[1], 1, List.of(fields[2]));
            }
        }
        assertTrue(rings.size() > 1);
    }

    @Test
    void v2Exceptions() throws IOException {
        String text = Files.readString(ROOT.resolve("tests/vectors/placements/v2_exceptions.json"));
        List<JsonElement> rings = JsonParser.parseString(text).getAsJsonArray().asList();
        assertTrue(rings.size() > 1);
        for (JsonElement element : rings) {
            JsonObject ring = element.getAsJsonObject();
            TestMember[] members =
                    ring.getAsJsonArray("members").asList().stream()
                            .map(member -> member(member.getAsJsonObject()))
                            .toArray(TestMember[]::new);
            GroupSnapshot snapshot = TestMember.snapshot("v2_exceptions", null, members);
            assertEquals("v2", snapshot.placement());
            ring.getAsJsonObject("owners")
                    .asMap()
                    .forEach((key, owners) -> check(snapshot, key, 3, strings(owners)));
        }
    }

    private static TestMember member(JsonObject json) {
        var member = new TestMember(json.get("id").getAsString(), json.get("weight").getAsInt());
        member.inRing = member.weight > 0;
        if (json.has("disabled_points")) {
            member.disabledPoints = json.get("disabled_points").getAsString();
            assertTrue(PointSets.isValid(member.disabledPoints));
        }
        if (json.has("pins")) {
            member.pins =
                    strings(json.get("pins")).stream()
                            .map(pin -> Long.parseUnsignedLong(pin, 16))
                            .toList();
        }
        return member;
    }

    private static List<String> strings(JsonElement array) {
        return array.getAsJsonArray().asList().stream().map(JsonElement::getAsString).toList();
    }

    private static void check(GroupSnapshot snapshot, String key, int count, List<String> ids) {
        List<Owner> owners = snapshot.owners(key.getBytes(UTF_8), count, false, CURRENT);
        assertEquals(ids, owners.stream().map(Owner::id).toList(), key);
        snapshot.ring().cache().admit();
        for (int i = 0; i < 20; i++) { // the last lookups use the sector's table
            assertEquals(ids.get(0), snapshot.owner(key, CURRENT).id(), key);
        }
        assertEquals(owners, snapshot.owners(key.getBytes(UTF_8), count, false, CURRENT), key);
        snapshot.dropCaches();
    }

    private static GroupSnapshot ring(String placement, List<String> weights) {
        TestMember[] members =
                weights.stream()
                        .map(pair -> pair.split("=", -1))
                        .map(pair -> new TestMember(pair[0], Integer.parseInt(pair[1])))
                        .filter(member -> member.weight > 0)
                        .toArray(TestMember[]::new);
        return TestMember.snapshot(placement, null, members);
    }

    private static String unquote(String word) {
        String[] parts = word.split("\"", -1);
        return parts[1].repeat(parts[2].isEmpty() ? 1 : Integer.parseInt(parts[2].substring(1)));
    }
}
