// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.time.Duration;
import java.util.Objects;
import java.util.function.BiConsumer;
import java.util.function.UnaryOperator;
import regfast.Admission;
import regfast.Exclusive;
import regfast.Exclusive.Reason;
import regfast.ExclusiveMap;
import regfast.Keys;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.handover.Admissions;

/** The part of a map that does not depend on the type of its values. */
public final class EncodedMap implements Exclusive.Store {
    private record Attachment(MachineHost host, MapEntries entries, KeyLocks locks) {
        Admission admit(byte[] key) {
            if (key.length > Checks.MAX_KEY_SIZE) {
                throw Errors.keyTooLong(key);
            }
            try {
                return Admissions.await(host.acquire(key, Gate.Use.ACCESS));
            } catch (RegfastException refusal) {
                checkOpen();
                throw refusal;
            }
        }

        void checkOpen() {
            if (host.gate().hasEnded()) {
                throw new RegfastException(
                        Code.CLOSED,
                        "the map's member has left its group; retry at the key's owner");
            }
        }

        byte[] load(byte[] key) {
            byte[] value = entries.get(host.gate().placement(), key);
            return value == null ? null : value.clone();
        }

        void change(byte[] key, UnaryOperator<byte[]> change) {
            checkOpen();
            byte[] value = change.apply(load(key));
            if (value != null && value.length > MessageReader.MAX_VALUE_SIZE) {
                String text =
                        "the value of the key '%s' has %d bytes, and only %d can move;"
                                + " divide it among several keys";
                String name = Errors.cleanText(new String(key, UTF_8));
                throw new RegfastException(
                        Code.INVALID,
                        text.formatted(name, value.length, MessageReader.MAX_VALUE_SIZE));
            }
            // The member may have left during the change.
            checkOpen();
            entries.set(host.gate().placement(), key, value == null ? null : value.clone());
        }
    }

    // These functions are null unless the application has set them.
    public volatile BiConsumer<Keys, Reason> onReset;
    public volatile BiConsumer<Keys, Reason> onConflict;

    private final ExclusiveMap.Decoder<?> decoder;

    /** The attachment is null before the registration. */
    private volatile Attachment attachment;

    public EncodedMap(ExclusiveMap.Decoder<?> decoder) {
        this.decoder = decoder;
    }

    /** Returns the empty store of a new member. */
    synchronized MapEntries attach(MachineHost host, Duration timeout) {
        if (attachment != null) {
            throw new IllegalArgumentException(
                    "exclusive: the map has been registered before; create one for each"
                            + " registration");
        }
        if (onReset != null && onConflict == null) {
            throw new IllegalArgumentException(
                    "exclusive: the map's onReset needs onConflict, which learns of values that may"
                            + " lack writes; set both");
        }
        attachment =
                new Attachment(host, new MapEntries(this), new KeyLocks(timeout.multipliedBy(2)));
        return attachment.entries();
    }

    private Attachment attached() {
        if (attachment == null) {
            throw new RegfastException(
                    Code.NOT_READY,
                    "the map has no member; register one with Exclusive.builder(map)");
        }
        return attachment;
    }

    void validate(byte[] value) throws IOException {
        Objects.requireNonNull(decoder.decode(value.clone()), "the result of the decoder");
    }

    public int size() {
        return attachment == null ? 0 : (int) attachment.entries().size().entries();
    }

    /** Returns a copy of a value, or null. */
    public byte[] get(String key) {
        Attachment member = attached();
        byte[] bytes = key.getBytes(UTF_8);
        Admission admission = member.admit(bytes);
        try (admission) {
            return member.load(bytes);
        }
    }

    /** Changes a value while its key is admitted and locked. Null stands for no value. */
    public void write(String key, UnaryOperator<byte[]> change) {
        Attachment member = attached();
        byte[] bytes = key.getBytes(UTF_8);
        Admission admission = member.admit(bytes);
        try (admission) {
            // Strings with unpaired surrogates can have the same bytes, and then need one lock.
            member.locks().withLock(new String(bytes, UTF_8), () -> member.change(bytes, change));
        }
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        attached().entries().pack(keys, sink);
    }

    @Override
    public void install(byte[] key, byte[] value) throws IOException {
        attached().entries().install(key, value);
    }

    @Override
    public void drop(Keys keys) {
        attached().entries().drop(keys);
    }
}
