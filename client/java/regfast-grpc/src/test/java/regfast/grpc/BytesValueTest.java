// SPDX-License-Identifier: MIT
package regfast.grpc;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.code_intelligence.jazzer.junit.FuzzTest;
import io.grpc.StatusRuntimeException;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.Test;

class BytesValueTest {
    private final BytesValue codec = new BytesValue();

    private byte[] parse(String hex) {
        return codec.parse(new ByteArrayInputStream(HexFormat.of().parseHex(hex)));
    }

    @Test
    void followsTheEncodingOfProtobuf() throws IOException {
        assertEquals("0aac02", HexFormat.of().formatHex(codec.stream(new byte[300]).readNBytes(3)));
        assertArrayEquals(new byte[300], parse("0aac02" + "00".repeat(300)));
        assertArrayEquals(new byte[0], parse(""));
        for (String wrong : List.of("0a", "0a80", "0a0201", "0a010203", "120100")) {
            assertThrows(StatusRuntimeException.class, () -> parse(wrong));
        }
    }

    @FuzzTest(maxDuration = "60s")
    void fuzzValue(byte[] input) {
        byte[] bytes = input == null ? new byte[0] : input;
        assertArrayEquals(bytes, codec.parse(codec.stream(bytes)));
        try {
            codec.parse(new ByteArrayInputStream(bytes));
        } catch (StatusRuntimeException refused) {
            // This is the only way in which the parser may fail.
        }
    }
}
