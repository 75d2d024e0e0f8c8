// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import regfast.Exclusive;
import regfast.internal.Deadline;
import regfast.internal.Errors;
import regfast.internal.exclusive.Ticket.Kind;

/** Writes the entries of one message. Once a write has failed, the message gets no end mark. */
final class Packer implements Exclusive.Sink {
    private final Ticket ticket;
    private final MessageWriter out;
    private final Duration flushInterval;
    private final Warnings warnings;
    private final Set<Long> oversized = new HashSet<>();
    private Deadline nextFlush;
    private long count;
    private long keyBytes;
    private long valueBytes;
    private boolean isBroken;

    Packer(Ticket ticket, MessageWriter out, Duration limit, Warnings warnings) {
        this.ticket = ticket;
        this.out = out;
        this.warnings = warnings;
        flushInterval = limit.dividedBy(10);
    }

    /** Throws only if the transport has failed. */
    Giving.Packing pack(Exclusive.Store store) throws IOException {
        flush();
        Throwable error = null;
        try {
            if (!ticket.ranges.isEmpty()) {
                store.pack(ticket.keys(), this);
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
                    "the store cannot pack its entries", "for " + ticket.receiver.id(), error);
        }
        return new Giving.Packing(
                hasFailed, new Size(count, keyBytes + valueBytes), Ranges.of(oversized));
    }

    private boolean isFullSample() {
        return ticket.kind == Kind.SAMPLE
                && (count >= Sampling.SAMPLE_ENTRIES || valueBytes >= Sampling.SAMPLE_SIZE);
    }

    @Override
    public void add(byte[] key, byte[] value) throws IOException {
        if (isBroken) {
            throw new IOException("an earlier entry of this message has failed");
        }
        if (isFullSample()) {
            throw new IOException("the sample has enough entries");
        }
        isBroken = true; // stays set after any exception, which the application may swallow
        if (key.length > MessageReader.MAX_KEY_SIZE
                || value.length > MessageReader.MAX_VALUE_SIZE) {
            leaveOut(key, value.length);
        } else {
            out.add(key, value);
            count++;
            keyBytes += key.length;
            valueBytes += value.length;
        }
        if (nextFlush.hasPassed()) { // the receiver must see the progress of a slow store
            flush();
        }
        isBroken = false;
    }

    private void flush() throws IOException {
        nextFlush = Deadline.after(flushInterval);
        out.flush();
    }

    private void leaveOut(byte[] key, int valueSize) throws IOException {
        String details =
                "the key '%s' has %d bytes and its value %d, allowed are %d and %d"
                        .formatted(
                                Errors.cleanText(new String(key, UTF_8)),
                                key.length,
                                valueSize,
                                MessageReader.MAX_KEY_SIZE,
                                MessageReader.MAX_VALUE_SIZE);
        warnings.rarely(
                "a key cannot move, because an entry is too large; split its value into several"
                        + " entries",
                details,
                null);
        long position = ticket.placement.position(key);
        if (oversized.size() < Arrival.MAX_FAILURES) {
            oversized.add(position);
        }
        out.markOversized(position);
    }
}
