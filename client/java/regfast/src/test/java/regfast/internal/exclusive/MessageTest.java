// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.code_intelligence.jazzer.junit.FuzzTest;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import regfast.internal.ring.Placement;

class MessageTest {
    private static final HexFormat HEX = HexFormat.of();

    static Stream<JsonObject> vectors() throws IOException {
        Path path =
                Path.of(System.getProperty("regfast.root"), "tests/vectors/handover/messages.json");
        return JsonParser.parseString(Files.readString(path)).getAsJsonArray().asList().stream()
                .map(JsonElement::getAsJsonObject);
    }

    static Stream<byte[]> messages() throws IOException {
        return vectors().map(vector -> HEX.parseHex(text(vector, "message")));
    }

    static Stream<byte[]> responses() {
        return Stream.of(
                        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
                        "HTTP/1.1 200 \r\ntransfer-encoding: Chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
                        "HTTP/1.0 200\r\n\r\nok")
                .map(text -> text.getBytes(ISO_8859_1));
    }

    private static String text(JsonObject vector, String field) {
        return vector.get(field).getAsString();
    }

    private static String element(JsonElement pair, int index) {
        return pair.getAsJsonArray().get(index).getAsString();
    }

    private static Ticket ticket(JsonObject vector) {
        Ranges.Builder ranges = new Ranges.Builder();
        for (JsonElement range : vector.getAsJsonArray("ranges")) {
            ranges.add(
                    HexFormat.fromHexDigitsToLong(element(range, 0)),
                    HexFormat.fromHexDigitsToLong(element(range, 1)));
        }
        long copy = vector.get("copy").getAsLong();
        BitSet bits = new BitSet();
        vector.getAsJsonArray("bits").forEach(bit -> bits.set(bit.getAsInt()));
        Placement placement = Placement.of(text(vector, "placement"));
        return new Ticket(
                Ticket.Kind.valueOf(text(vector, "kind").toUpperCase(Locale.ROOT)),
                text(vector, "group"),
                new Name(text(vector, "sender_id"), vector.get("sender_instance").getAsLong()),
                new Name(text(vector, "receiver_id"), vector.get("receiver_instance").getAsLong()),
                vector.get("number").getAsLong(),
                copy,
                new KeySet(placement, ranges.build(), copy == 0 ? null : bits));
    }

    private static MessageReader open(byte[] message, String... secrets) throws IOException {
        return new MessageReader(new ByteArrayInputStream(message), List.of(secrets));
    }

    @ParameterizedTest(name = "{index}")
    @MethodSource("vectors")
    void readsAndWritesTheVectors(JsonObject vector) throws IOException {
        byte[] message = HEX.parseHex(text(vector, "message"));
        String secret = text(vector, "secret");
        MessageReader reader = open(message, "the secret of tomorrow", secret);
        assertEquals(ticket(vector), reader.ticket());
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        MessageWriter writer = new MessageWriter(out, ticket(vector), secret);
        for (JsonElement entry : vector.getAsJsonArray("entries")) {
            assertTrue(reader.next());
            assertEquals(element(entry, 0), HEX.formatHex(reader.key()));
            assertEquals(element(entry, 1), HEX.formatHex(reader.value()));
            writer.add(reader.key(), reader.value());
        }
        assertFalse(reader.next());
        writer.finish();
        assertArrayEquals(message, out.toByteArray());

        assertEquals(
                Reply.DENIED,
                assertThrows(RefusedMessageException.class, () -> open(message, "wrong")).reply());
        for (int size = 0; size < message.length; size += 1 + message.length / 200) {
            byte[] start = Arrays.copyOf(message, size);
            assertThrows(EOFException.class, () -> open(start, secret).skipEntries());
        }
    }

    @Test
    void aMessageGetsNoEndMarkAfterAFailedEntry() throws IOException {
        Ticket ticket = ticket(vectors().findFirst().orElseThrow());
        MessageWriter writer = new MessageWriter(new ByteArrayOutputStream(), ticket, "");
        assertThrows(IOException.class, () -> writer.add(new byte[65265], new byte[0]));
        assertThrows(IOException.class, writer::finish);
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

    /** Gives the input a valid proof, so that the fuzzer gets past it. */
    @MethodSource("messages")
    @FuzzTest(maxDuration = "60s")
    void fuzzMessage(byte[] input) {
        byte[] message = input == null ? new byte[0] : input.clone();
        ByteBuffer buffer = ByteBuffer.wrap(message).order(ByteOrder.LITTLE_ENDIAN);
        int size = message.length < 4 ? -1 : buffer.getInt();
        if (size >= 0 && size <= buffer.remaining() - 32) {
            buffer.put(4 + size, Ticket.prove("", Arrays.copyOfRange(message, 4, 4 + size)));
        }
        try {
            MessageReader reader = open(message, "");
            byte[] encoded = reader.ticket().encode();
            assertArrayEquals(Arrays.copyOfRange(message, 4, 4 + encoded.length), encoded);
            reader.skipEntries();
        } catch (IOException refused) {
            // This is the only way in which the reader may fail.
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
