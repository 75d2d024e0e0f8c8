// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;
import regfast.Admission;
import regfast.Exclusive;
import regfast.Exclusive.Reason;
import regfast.ExclusiveMap;
import regfast.Keys;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.KeyText;
import regfast.internal.exclusive.rules.MessageReader;

/** The store behind an {@link ExclusiveMap}, with the application's functions. */
public final class EncodedMap<V> implements Exclusive.Store {
    // These functions are null unless the application has set them.
    public volatile BiConsumer<Keys, Reason> onReset;
    public volatile BiConsumer<Keys, Reason> onConflict;
    volatile Function<V, Optional<Instant>> due;
    volatile BiFunction<String, V, Optional<V>> onDue;

    private final ExclusiveMap.Encoder<V> encoder;
    private final ExclusiveMap.Decoder<V> decoder;

    /** This is null before the registration. */
    private volatile AttachedMap<V> attached;

    public EncodedMap(ExclusiveMap.Encoder<V> encoder, ExclusiveMap.Decoder<V> decoder) {
        this.encoder = Objects.requireNonNull(encoder, "encoder");
        this.decoder = Objects.requireNonNull(decoder, "decoder");
    }

    public synchronized void setDue(Function<V, Optional<Instant>> function) {
        checkUnregistered("due");
        due = Objects.requireNonNull(function, "function");
    }

    public synchronized void setOnDue(BiFunction<String, V, Optional<V>> function) {
        checkUnregistered("onDue");
        onDue = Objects.requireNonNull(function, "function");
    }

    private void checkUnregistered(String method) {
        if (attached != null) {
            throw new IllegalStateException(
                    "the map is registered already; call " + method + " before the registration");
        }
    }

    /** Gives the map to a new member. */
    synchronized AttachedMap<V> attach(
            Gate gate,
            Function<byte[], Admission> awaitAdmission,
            Duration handoverTimeout,
            Warnings warnings) {
        if (attached != null) {
            throw new IllegalArgumentException(
                    "exclusive: the map has been registered before; create one for each"
                            + " registration");
        }
        if (onReset != null && onConflict == null) {
            throw new IllegalArgumentException(
                    "exclusive: the map's onReset needs onConflict, which learns of values that may"
                            + " lack writes; set both");
        }
        if (onDue != null && due == null) {
            throw new IllegalArgumentException(
                    "exclusive: the map's onDue needs due, which says when to call it; set both");
        }
        attached = new AttachedMap<>(this, gate, awaitAdmission, handoverTimeout, warnings);
        return attached;
    }

    public AttachedMap<V> attached() {
        if (attached == null) {
            throw new RegfastException(
                    Code.NOT_READY,
                    "the map has no member; register one with Exclusive.builder(map)");
        }
        return attached;
    }

    public int size() {
        return attached == null ? 0 : (int) attached.entries.size().entries();
    }

    public List<String> keys() {
        return attached == null ? new ArrayList<>() : attached.keys();
    }

    public List<ExclusiveMap.RemainingEntry<V>> remaining() {
        if (attached == null) {
            throw new IllegalStateException(
                    "the map has never had a member; call remaining only after one has left");
        }
        if (!attached.isClosed()) {
            throw new IllegalStateException(
                    "the map's member has not left its group; call remaining after Registration.close");
        }
        return attached.remaining();
    }

    static String describe(byte[] key) {
        return "the key '" + KeyText.of(key) + "'";
    }

    /** Gives the decoder a copy of the bytes, because it may keep and change them. */
    V decode(byte[] key, byte[] encoded) {
        try {
            V value = decoder.decode(encoded.clone());
            return Objects.requireNonNull(value, "the result of the decoder");
        } catch (IOException e) {
            throw new UncheckedIOException("cannot decode the value of " + describe(key), e);
        }
    }

    /** Returns a copy of the encoder's bytes, because the application may still change those. */
    byte[] encode(byte[] key, V value) {
        byte[] encoded;
        try {
            encoded = encoder.encode(value);
        } catch (IOException e) {
            throw new UncheckedIOException("cannot encode the value of " + describe(key), e);
        }
        Objects.requireNonNull(encoded, "the result of the encoder");
        if (encoded.length > MessageReader.MAX_VALUE_SIZE) {
            throw new RegfastException(
                    Code.INVALID,
                    ("the value of %s has %d bytes, and only %d can move; use Exclusive.Store.pack"
                                    + " instead of a map, which allows many entries for a key")
                            .formatted(
                                    describe(key), encoded.length, MessageReader.MAX_VALUE_SIZE));
        }
        return encoded.clone();
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        attached().entries.pack(keys, sink);
    }

    @Override
    public void install(byte[] key, byte[] value) throws IOException {
        attached().install(key, value);
    }

    @Override
    public void drop(Keys keys) {
        attached().entries.drop(keys);
    }

    @Override
    public void reset(Keys keys, Reason reason) {
        if (onReset != null) {
            onReset.accept(keys, reason);
        }
    }

    @Override
    public void conflict(Keys keys, Reason reason) {
        if (onConflict != null) {
            onConflict.accept(keys, reason);
        }
    }
}
