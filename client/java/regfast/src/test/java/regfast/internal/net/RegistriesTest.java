// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.Gson;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;

class RegistriesTest {
    private record Vector(String list, List<String> addresses, String error, String hidden) {
        List<String> parse() {
            return Registries.parse(list).stream().map(t -> t.address().toString()).toList();
        }
    }

    @Test
    void agreesWithTheVectors() throws IOException {
        Path file =
                Path.of(System.getProperty("regfast.root"), "tests/vectors/registries/lists.json");
        Vector[] vectors = new Gson().fromJson(Files.readString(file), Vector[].class);
        assertTrue(vectors.length > 0);
        for (Vector vector : vectors) {
            if (vector.error == null) {
                assertEquals(vector.addresses, vector.parse());
                continue;
            }
            String message =
                    assertThrows(IllegalArgumentException.class, vector::parse, vector.list)
                            .getMessage();
            assertTrue(message.contains(vector.error), message);
            assertFalse(vector.hidden != null && message.contains(vector.hidden), message);
        }
    }
}
