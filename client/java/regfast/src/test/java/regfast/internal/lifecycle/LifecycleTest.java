// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Runs the scenarios that all libraries share. docs/internals/lifecycle.md has their grammar. */
class LifecycleTest {
    @TestFactory
    Stream<DynamicTest> scenarios() throws IOException {
        Path directory = Path.of(System.getProperty("regfast.root"), "tests/vectors/lifecycle");
        try (Stream<Path> all = Files.list(directory)) {
            List<Path> files = all.filter(f -> f.toString().endsWith(".txt")).sorted().toList();
            assertFalse(files.isEmpty(), "no scenarios were found");
            return files.stream().map(f -> dynamicTest(f.getFileName().toString(), () -> run(f)));
        }
    }

    private static void run(Path file) throws IOException {
        List<String> lines = Files.readAllLines(file);
        Scenario scenario = null;
        for (int i = 0; i < lines.size(); i++) {
            String[] sides = lines.get(i).split("->", 2);
            List<String> input = words(sides[0]);
            if (input.isEmpty() || input.get(0).equals("#")) {
                continue;
            }
            List<String> arguments = input.subList(1, input.size());
            if (input.get(0).equals("register")) {
                scenario = new Scenario(arguments);
            }
            List<String> expected = words(sides.length > 1 ? sides[1] : "");
            String place = file.getFileName() + ":" + (i + 1) + ": " + sides[0].strip();
            assertEquals(expected, scenario.run(input.get(0), arguments), place);
        }
    }

    private static List<String> words(String text) {
        return text.isBlank() ? List.of() : List.of(text.strip().split(" +", -1));
    }
}
