// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import regfast.Exclusive;
import regfast.internal.Deadline;
import regfast.internal.KeyText;
import regfast.internal.exclusive.rules.Arrival;
import regfast.internal.exclusive.rules.Envelope;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.exclusive.rules.Host;
import regfast.internal.exclusive.rules.Message;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.exclusive.rules.MessageWriter;
import regfast.internal.exclusive.rules.PackResult;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Size;

/** Writes the entries of one message. Once a write has failed, the message gets no end mark. */
final class Packer implements Exclusive.Sink {
    private final Envelope envelope;
    private final boolean defersLargeValues;
    private final MessageWriter out;
    private final Duration flushInterval;
    private final Warnings warnings;
    private final Set<Long> oversized = new HashSet<>();
    private Deadline nextFlush;
    private long entryCount;
    private long keyBytes;
    private long valueBytes;
    private boolean hasUnreadableKeys;
    private boolean isBroken;

    Packer(Message message, MessageWriter out, Duration timeout, Warnings warnings) {
        envelope = message.envelope;
        defersLargeValues = message.defersLargeValues;
        this.out = out;
        this.warnings = warnings;
        flushInterval = timeout.dividedBy(10);
    }

    /** Throws only if the transport has failed. */
    PackResult pack(Exclusive.Store store) throws IOException {
        flush();
        Throwable error = null;
        try {
            if (!envelope.keys().ranges().isEmpty()) {
                store.pack(envelope.keys(), this);
            }
        } catch (Exception | Error e) {
            error = e;
        }
        if (isBroken) {
            throw new IOException("an entry could not be sent", error);
        }
        boolean hasFailed = error != null && !isFullSample();
        if (hasFailed) {
            warnings.rarely(
                    "the store cannot pack its entries", "for " + envelope.receiver.id(), error);
        }
        return new PackResult(
                hasFailed,
                hasUnreadableKeys,
                new Size(entryCount, keyBytes + valueBytes),
                Ranges.of(oversized));
    }

    private boolean isFullSample() {
        return envelope.kind == Kind.SAMPLE
                && (entryCount >= Host.SAMPLE_ENTRIES || valueBytes >= Host.SAMPLE_SIZE);
    }

    @Override
    public void add(byte[] key, byte[] value) throws IOException {
        beginEntry();
        if (key.length > MessageReader.MAX_KEY_SIZE || value.length > envelope.valueLimit()) {
            markOversized(key, value.length);
        } else {
            out.add(key, value);
            entryCount++;
            keyBytes += key.length;
            valueBytes += value.length;
        }
        endEntry();
    }

    @Override
    public void leaveOut(byte[] key, Throwable cause) throws IOException {
        beginEntry();
        hasUnreadableKeys = true;
        warnings.rarely(
                "a key cannot move, because the store has left it out", describe(key), cause);
        out.markOversized(envelope.keys().placement().position(key));
        endEntry();
    }

    private void beginEntry() throws IOException {
        if (isBroken) {
            throw new IOException("an earlier entry of this message has failed");
        }
        if (isFullSample()) {
            throw new IOException("the sample has enough entries");
        }
        // The flag stays set after any exception, because the application may swallow that.
        isBroken = true;
    }

    private void endEntry() throws IOException {
        // The receiver must see the progress of a slow store.
        if (nextFlush.hasPassed()) {
            flush();
        }
        isBroken = false;
    }

    private void flush() throws IOException {
        nextFlush = Deadline.after(flushInterval);
        out.flush();
    }

    private static String describe(byte[] key) {
        return "the key '%s'".formatted(KeyText.of(key));
    }

    private void markOversized(byte[] key, int valueSize) throws IOException {
        if (envelope.kind == Kind.TRANSFER && !defersLargeValues) {
            String details =
                    "%s has %d bytes and its value %d, allowed are %d and %d"
                            .formatted(
                                    describe(key),
                                    key.length,
                                    valueSize,
                                    MessageReader.MAX_KEY_SIZE,
                                    envelope.valueLimit());
            warnings.rarely(
                    "a key cannot move, because an entry is too large; split its value into several"
                            + " entries",
                    details,
                    null);
        }
        long position = envelope.keys().placement().position(key);
        if (oversized.size() < Arrival.MAX_FAILED_KEYS) {
            oversized.add(position);
        }
        out.markOversized(position);
    }
}
