// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.code_intelligence.jazzer.junit.FuzzTest;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.provider.MethodSource;
import regfast.internal.exclusive.rules.Reply;

class HttpSenderTest {
    static Stream<byte[]> responses() {
        return Stream.of(
                        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
                        "HTTP/1.1 200 \r\ntransfer-encoding: Chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
                        "HTTP/1.0 200\r\n\r\nok")
                .map(text -> text.getBytes(ISO_8859_1));
    }

    @Test
    void aReplyNeedsBothItsStatusAndItsWord() throws IOException {
        for (byte[] response : responses().toList()) {
            assertEquals(Reply.OK, HttpSender.readReply(new ByteArrayInputStream(response)));
        }
        for (String response : List.of("200 OK\r\n\r\n<html>", "404 Not Found\r\n\r\nok", "200")) {
            byte[] bytes = ("HTTP/1.1 " + response).getBytes(ISO_8859_1);
            assertThrows(
                    IOException.class, () -> HttpSender.readReply(new ByteArrayInputStream(bytes)));
        }
    }

    @MethodSource("responses")
    @FuzzTest(maxDuration = "60s")
    void fuzzResponse(byte[] input) {
        byte[] response = input == null ? new byte[0] : input;
        try {
            Reply reply = HttpSender.readReply(new ByteArrayInputStream(response));
            assertTrue(new String(response, ISO_8859_1).contains(reply.word()));
        } catch (IOException refused) {
            // This is the only way in which the reader may fail.
        }
    }
}
