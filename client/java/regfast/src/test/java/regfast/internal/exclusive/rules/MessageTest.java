// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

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
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Labels.Span;
import regfast.internal.ring.Placement;
import regfast.internal.wire.Encoder;

class MessageTest {
    private static final HexFormat HEX = HexFormat.of();

    static Stream<JsonObject> vectors() throws IOException {
        Path root = Path.of(System.getProperty("regfast.root"));
        Path path = root.resolve("tests/vectors/handover/messages-2.json");
        return JsonParser.parseString(Files.readString(path)).getAsJsonArray().asList().stream()
                .map(JsonElement::getAsJsonObject);
    }

    static Stream<byte[]> messages() throws IOException {
        return vectors().map(MessageTest::envelope).map(MessageTest::withoutProof);
    }

    /** Has the size of the first part, which the first proof covers, that part, and the rest. */
    private static byte[] withoutProof(Envelope envelope) {
        byte[] header = EnvelopeCodec.header(envelope);
        byte[] body = EnvelopeCodec.body(envelope);
        Encoder out = new Encoder().u32(header.length).bytes(header).u32(body.length);
        return out.bytes(body).u32(1).u32(1).u16(0).u32(MessageReader.END_MARK).u32(1).toBytes();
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

    private static Envelope envelope(JsonObject vector) {
        Kind kind = Kind.valueOf(text(vector, "kind").toUpperCase(Locale.ROOT));
        Ranges ranges = ranges(vector, "ranges").union(ranges(vector, "labels"));
        Envelope envelope = new Envelope(kind, number(vector, "number"), ranges);
        envelope.placement = Placement.of(text(vector, "placement"));
        envelope.group = text(vector, "group");
        envelope.sender = new Name(text(vector, "sender_id"), number(vector, "sender_instance"));
        envelope.receiver =
                new Name(text(vector, "receiver_id"), number(vector, "receiver_instance"));
        envelope.senderAddress = vector.has("addr") ? text(vector, "addr") : "";
        envelope.flags = (int) number(vector, "flags");
        envelope.nonce = number(vector, "nonce");
        envelope.echoedNonce = number(vector, "echo");
        envelope.timestamp = number(vector, "time");
        envelope.transferNumber = number(vector, "transfer");
        envelope.arrivingNumber = number(vector, "arriving");
        envelope.coverageMillis = number(vector, "coverage");
        envelope.askedKeys = ranges(vector, "asked");
        envelope.claimedKeys = ranges(vector, "claimed");
        envelope.awaitedKeys = ranges(vector, "awaited");
        envelope.labels =
                new Labels(list(vector, "labels").stream().map(MessageTest::span).toList());
        return envelope;
    }

    private static Reply refusalOf(byte[] message, String secret) {
        return assertThrows(RefusedMessageException.class, () -> TestMessages.open(message, secret))
                .reply();
    }

    private static byte[] encode(Envelope envelope) throws IOException {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        new MessageWriter(out, envelope, "").finish();
        return out.toByteArray();
    }

    @Test
    void writesTheVectors() throws IOException {
        for (JsonObject vector : vectors().toList()) {
            ByteArrayOutputStream out = new ByteArrayOutputStream();
            MessageWriter writer = new MessageWriter(out, envelope(vector), text(vector, "secret"));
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
        MessageReader reader = TestMessages.open(message, "the secret of tomorrow", secret);
        assertArrayEquals(encode(envelope(vector)), encode(reader.envelope()));
        assertEquals(envelope(vector).keys(), reader.envelope().keys());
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
            assertThrows(EOFException.class, () -> TestMessages.open(start, secret).skipEntries());
            byte[] changed = message.clone();
            changed[size] ^= 1;
            assertThrows(IOException.class, () -> TestMessages.open(changed, secret).skipEntries());
        }
    }

    @Test
    void refusesMalformedEnvelopes() throws IOException {
        Span span = new Span(1, 2, Label.ofGeneration(1));
        List<Consumer<Envelope>> changes =
                List.of(
                        envelope -> envelope.number = 0,
                        envelope -> envelope.timestamp = 1L << 62,
                        envelope -> envelope.labels = new Labels(List.of(span, span)),
                        envelope -> envelope.labels = Labels.of(Ranges.of(2, 1), span.label()));
        for (Consumer<Envelope> change : changes) {
            Envelope envelope = TestMessages.envelope(Kind.TRANSFER, Ranges.NONE);
            change.accept(envelope);
            assertEquals(Reply.INVALID, refusalOf(encode(envelope), ""));
        }
        assertEquals(
                Reply.INVALID,
                refusalOf(encode(TestMessages.envelope(Kind.OFFER, Ranges.of(2, 1))), ""));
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
            MessageReader reader = TestMessages.open(message, "");
            Envelope envelope = reader.envelope();
            byte[] header = EnvelopeCodec.header(envelope);
            int start = 8; // The magic number and the size of the frame precede the header.
            assertArrayEquals(Arrays.copyOfRange(message, start, start + header.length), header);
            ByteBuffer body = ByteBuffer.wrap(EnvelopeCodec.body(envelope));
            Envelope again =
                    assertDoesNotThrow(() -> EnvelopeCodec.decode(ByteBuffer.wrap(header), body));
            assertArrayEquals(encode(envelope), encode(again));
            reader.skipEntries();
        } catch (IOException refused) {
            // This is the only way in which the reader may fail.
        }
    }
}
