// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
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
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import regfast.internal.exclusive.Labels.Span;
import regfast.internal.exclusive.Ticket.Kind;
import regfast.internal.ring.Placement;
import regfast.internal.wire.Encoder;

class MessageTest {
    private static final HexFormat HEX = HexFormat.of();

    static Stream<JsonObject> vectors() throws IOException {
        return read("messages-2.json");
    }

    private static Stream<JsonObject> read(String name) throws IOException {
        Path path = Path.of(System.getProperty("regfast.root"), "tests/vectors/handover", name);
        return JsonParser.parseString(Files.readString(path)).getAsJsonArray().asList().stream()
                .map(JsonElement::getAsJsonObject);
    }

    static Stream<byte[]> messages() throws IOException {
        return vectors().map(MessageTest::ticket).map(MessageTest::withoutProof);
    }

    /** Has the size of the first part, which the first proof covers, that part, and the rest. */
    private static byte[] withoutProof(Ticket ticket) {
        byte[] header = TicketCodec.header(ticket);
        byte[] body = TicketCodec.body(ticket);
        Encoder out = new Encoder().u32(header.length).bytes(header).u32(body.length);
        return out.bytes(body).u32(1).u32(1).u16(0).u32(MessageReader.END_MARK).u32(1).toBytes();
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

    private static long number(JsonObject vector, String field) {
        return vector.has(field) ? vector.get(field).getAsLong() : 0;
    }

    private static List<JsonElement> list(JsonObject vector, String field) {
        return vector.has(field) ? vector.getAsJsonArray(field).asList() : List.of();
    }

    private static long hex(JsonElement row, int index) {
        return HexFormat.fromHexDigitsToLong(element(row, index));
    }

    private static Ranges ranges(JsonObject vector, String field) {
        return Ranges.unionOf(list(vector, field), row -> Ranges.of(hex(row, 0), hex(row, 1)));
    }

    private static Span span(JsonElement row) {
        Label label = new Label(hex(row, 2), hex(row, 3), hex(row, 4) == 1);
        return new Span(hex(row, 0), hex(row, 1), label);
    }

    private static Ticket ticket(JsonObject vector) {
        Kind kind = Kind.valueOf(text(vector, "kind").toUpperCase(Locale.ROOT));
        Ranges ranges = ranges(vector, "ranges").plus(ranges(vector, "labels"));
        Ticket ticket = new Ticket(kind, number(vector, "number"), ranges);
        ticket.placement = Placement.of(text(vector, "placement"));
        ticket.group = text(vector, "group");
        ticket.sender = new Name(text(vector, "sender_id"), number(vector, "sender_instance"));
        ticket.receiver =
                new Name(text(vector, "receiver_id"), number(vector, "receiver_instance"));
        ticket.address = vector.has("addr") ? text(vector, "addr") : "";
        ticket.flags = (int) number(vector, "flags");
        ticket.copy = number(vector, "copy");
        ticket.nonce = number(vector, "nonce");
        ticket.echo = number(vector, "echo");
        ticket.time = number(vector, "time");
        ticket.transfer = number(vector, "transfer");
        ticket.arriving = number(vector, "arriving");
        ticket.coverage = number(vector, "coverage");
        ticket.asked = ranges(vector, "asked");
        ticket.claimed = ranges(vector, "claimed");
        ticket.awaited = ranges(vector, "awaited");
        ticket.labels = new Labels(list(vector, "labels").stream().map(MessageTest::span).toList());
        return ticket;
    }

    static Ticket ticket(Kind kind, Ranges ranges) {
        Ticket ticket = new Ticket(kind, 1, ranges);
        ticket.placement = Placement.V2;
        ticket.group = "web";
        ticket.sender = new Name("a", 1);
        ticket.receiver = new Name("b", 2);
        return ticket;
    }

    static MessageReader open(byte[] message, String... secrets) throws IOException {
        return new MessageReader(new ByteArrayInputStream(message), List.of(secrets));
    }

    private static Reply refusalOf(byte[] message, String secret) {
        return assertThrows(RefusedMessageException.class, () -> open(message, secret)).reply();
    }

    private static byte[] encode(Ticket ticket) throws IOException {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        new MessageWriter(out, ticket, "").finish();
        return out.toByteArray();
    }

    @Test
    void writesTheVectors() throws IOException {
        for (JsonObject vector : vectors().toList()) {
            if (number(vector, "copy") != 0) {
                continue; // Only regfast 0.3 writes the bitmap of such a transfer.
            }
            ByteArrayOutputStream out = new ByteArrayOutputStream();
            MessageWriter writer = new MessageWriter(out, ticket(vector), text(vector, "secret"));
            for (JsonElement entry : list(vector, "entries")) {
                writer.add(HEX.parseHex(element(entry, 0)), HEX.parseHex(element(entry, 1)));
            }
            for (JsonElement position : list(vector, "oversized")) {
                writer.markOversized(HexFormat.fromHexDigitsToLong(position.getAsString()));
            }
            writer.finish();
            assertEquals(text(vector, "message"), HEX.formatHex(out.toByteArray()));
        }
    }

    @ParameterizedTest(name = "{index}")
    @MethodSource("vectors")
    void readsTheVectors(JsonObject vector) throws IOException {
        byte[] message = HEX.parseHex(text(vector, "message"));
        String secret = text(vector, "secret");
        assertEquals(Reply.DENIED, refusalOf(message, "wrong"));
        MessageReader reader = open(message, "the secret of tomorrow", secret);
        assertArrayEquals(encode(ticket(vector)), encode(reader.ticket()));
        assertEquals(ticket(vector).keys(), reader.ticket().keys());
        for (JsonElement entry : list(vector, "entries")) {
            assertTrue(reader.next());
            assertEquals(element(entry, 0), HEX.formatHex(reader.key()));
            assertEquals(element(entry, 1), HEX.formatHex(reader.value()));
        }
        for (JsonElement position : list(vector, "oversized")) {
            assertTrue(reader.next() && reader.isOversized());
            assertEquals(HexFormat.fromHexDigitsToLong(position.getAsString()), reader.position());
        }
        assertFalse(reader.next());

        for (int size = 0; size < message.length; size += 1 + message.length / 200) {
            byte[] start = Arrays.copyOf(message, size);
            assertThrows(EOFException.class, () -> open(start, secret).skipEntries());
            byte[] changed = message.clone();
            changed[size] ^= 1;
            assertThrows(IOException.class, () -> open(changed, secret).skipEntries());
        }
    }

    @Test
    void refusesVersion1DespiteTheRightSecret() throws IOException {
        for (JsonObject vector : read("messages.json").toList()) {
            byte[] message = HEX.parseHex(text(vector, "message"));
            assertEquals(Reply.INVALID, refusalOf(message, text(vector, "secret")));
        }
    }

    @Test
    void refusesMalformedTickets() throws IOException {
        Span span = new Span(1, 2, Label.bornAt(1));
        List<Consumer<Ticket>> changes =
                List.of(
                        ticket -> ticket.number = 0,
                        ticket -> ticket.time = 1L << 62,
                        ticket -> ticket.labels = new Labels(List.of(span, span)),
                        ticket -> ticket.labels = Labels.of(Ranges.of(2, 1), span.label()));
        for (Consumer<Ticket> change : changes) {
            Ticket ticket = ticket(Kind.TRANSFER, Ranges.NONE);
            change.accept(ticket);
            assertEquals(Reply.INVALID, refusalOf(encode(ticket), ""));
        }
        assertEquals(Reply.INVALID, refusalOf(encode(ticket(Kind.OFFER, Ranges.of(2, 1))), ""));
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
    void fuzzMessage(byte[] input) throws IOException {
        byte[] bytes = input == null ? new byte[0] : input;
        checkReading(bytes);
        int size = bytes.length < 4 ? -1 : Frames.readInt(new ByteArrayInputStream(bytes));
        if (size < 0 || size > bytes.length - 4) {
            return;
        }
        byte[] first = Arrays.copyOfRange(bytes, 4, 4 + size);
        byte[] rest = Arrays.copyOfRange(bytes, 4 + size, bytes.length);
        ByteArrayOutputStream frames = new ByteArrayOutputStream();
        new Frames.Writer(frames, "", first).write(rest);
        checkReading(frames.toByteArray());
    }

    private static void checkReading(byte[] message) {
        try {
            MessageReader reader = open(message, "");
            Ticket ticket = reader.ticket();
            byte[] header = TicketCodec.header(ticket);
            int start = 8; // The magic number and the size of the frame precede the header.
            assertArrayEquals(Arrays.copyOfRange(message, start, start + header.length), header);
            ByteBuffer body = ByteBuffer.wrap(TicketCodec.body(ticket));
            Ticket again =
                    assertDoesNotThrow(() -> TicketCodec.decode(ByteBuffer.wrap(header), body));
            assertArrayEquals(encode(ticket), encode(again));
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
