// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Names, addresses and messages. */
class TextTest {
    private final Random random = new Random(1);

    /** Mixes text of all planes with bytes that are no UTF-8. */
    private byte[] randomName() {
        StringBuilder text = new StringBuilder();
        for (int i = random.nextInt(4); i >= 0; i--) {
            text.appendCodePoint(new int[] {'a', 0xe4, 0xfffd, 0xff21, 0x1f480}[random.nextInt(5)]);
        }
        byte[] bytes = text.toString().getBytes(UTF_8);
        if (random.nextBoolean()) {
            bytes[random.nextInt(bytes.length)] = (byte) random.nextInt();
        }
        return bytes;
    }

    @Test
    void namesKeepTheirBytesAndTheirOrder() {
        for (int i = 0; i < 20_000; i++) {
            byte[] a = randomName();
            byte[] b = randomName();
            assertArrayEquals(a, Names.bytes(Names.string(a)));
            assertEquals(
                    Integer.signum(Arrays.compareUnsigned(a, b)),
                    Integer.signum(Names.BYTEWISE.compare(Names.string(a), Names.string(b))));
        }
    }

    @ParameterizedTest
    @CsvSource({
        "10.0.0.1:80, 10.0.0.1:80",
        "[0:0:0:0:0:0:0:1]:80, [::1]:80",
        "[fd00:0:0:0:0:0:0:0]:80, [fd00::]:80",
        "[fd00:0:0:1:0:0:0:a0]:80, [fd00:0:0:1::a0]:80",
        "[10:0:0:1:2:0:0:3]:80, [10::1:2:0:0:3]:80",
        "[1:0:2:3:4:5:6:7]:80, [1:0:2:3:4:5:6:7]:80",
        "[::ffff:10.0.0.1]:80, 10.0.0.1:80"
    })
    void anIpAddressIsWrittenInItsShortForm(String given, String expected) {
        HostPort address = HostPort.parse(given).orElseThrow();
        assertEquals(expected, HostPort.of(address.ip().orElseThrow(), address.port()).toString());
    }

    @ParameterizedTest
    @ValueSource(strings = {"web", "web:", "web:0", "web:65536", "::1:80", "a b:80", "http://a:80"})
    void anAddressNeedsAPort(String text) {
        assertTrue(HostPort.parse(text).isEmpty());
    }

    @ParameterizedTest
    @ValueSource(strings = {"my_host:80", "10.0.0.256:80", "10.0.0:80", "10.0.0.1.:80", "1234:80"})
    void aNameIsNoIpAddress(String text) {
        assertTrue(HostPort.parse(text).orElseThrow().ip().isEmpty());
    }

    @Test
    void anOutputIsCutBetweenCharacters() {
        assertEquals("a b", Errors.cleanText("a\r\n\tb\n"));
        assertEquals("ä".repeat(127), Errors.cleanText("ä".repeat(200)));
    }
}
