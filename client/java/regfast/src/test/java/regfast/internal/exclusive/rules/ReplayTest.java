// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;

class ReplayTest {
    @Test
    void decidesAsGoDoesInTheStoredRecording() throws IOException {
        Path file = Path.of(System.getProperty("regfast.root"), "tests/sim/handover/recording.txt");
        try (BufferedReader recording = Files.newBufferedReader(file)) {
            assertTrue(Replay.replay(recording) > 0);
        }
    }
}
