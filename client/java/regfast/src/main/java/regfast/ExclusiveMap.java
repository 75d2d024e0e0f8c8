// SPDX-License-Identifier: MIT
package regfast;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BiConsumer;
import java.util.function.Function;
import regfast.Exclusive.Reason;
import regfast.internal.Errors;
import regfast.internal.exclusive.EncodedMap;

/**
 * Has one value for each key, and moves the values with their keys. Pass it to {@link
 * Exclusive#builder(ExclusiveMap)}. It serves only one registration. It is thread-safe. It is
 * neither replicated nor persistent, so a crash loses the member's values.
 *
 * <p>The map stores the values encoded. Each value that it returns is a copy, and only {@link
 * #update} changes the stored one. An IOException of the encoder or the decoder is thrown as an
 * UncheckedIOException.
 *
 * <p>Each access is admitted as by {@link Registration#acquire(byte[], Accept...)}, and has its
 * errors. While a request, a stream or a task is admitted for a key, accesses to that key are
 * admitted at once, on any thread, even if the key has to move or the thread is interrupted. An
 * access to another key can fail with {@code MISDIRECTED}.
 *
 * <p>An access fails with {@code NOT_READY} before the registration, and with {@code CLOSED} once
 * the member has left. A request that is still admitted then can only read.
 *
 * @param <V> the type of the values, which are never null
 */
public final class ExclusiveMap<V> {
    /** Turns a value into the bytes that other members receive. Calls may be concurrent. */
    @FunctionalInterface
    public interface Encoder<V> {
        /** Returns at most 16 MiB, which the map copies. */
        byte[] encode(V value) throws IOException;
    }

    /** Reads the bytes of every version and language in the group. Calls may be concurrent. */
    @FunctionalInterface
    public interface Decoder<V> {
        /**
         * May keep the array. If it throws for an arriving value, that key stays with its sender.
         */
        V decode(byte[] bytes) throws IOException;
    }

    private final Encoder<V> encoder;
    private final Decoder<V> decoder;
    private final EncodedMap encoded;

    /** Creates an empty map. */
    public ExclusiveMap(Encoder<V> encoder, Decoder<V> decoder) {
        this.encoder = Objects.requireNonNull(encoder, "encoder");
        this.decoder = Objects.requireNonNull(decoder, "decoder");
        encoded = new EncodedMap(decoder);
    }

    /** Returns the value of a key, if it has one. It does not wait for an update in progress. */
    public Optional<V> get(String key) {
        return decode(key, encoded.get(key));
    }

    /**
     * Calls a function once with the value of a key, and stores and returns its result. If the
     * function or the encoder throws, the stored value stays as it was. Updates and deletions of
     * one key run one at a time, and delay no other key. The key cannot move until the function
     * returns.
     *
     * @throws RegfastException with {@code INVALID} if the encoded value exceeds 16 MiB, or with
     *     {@code UNAVAILABLE} after waiting twice the handover timeout for other updates of the key
     * @throws IllegalStateException if the function updates or deletes the same key
     */
    public V update(String key, Function<Optional<V>, V> change) {
        AtomicReference<V> result = new AtomicReference<>();
        encoded.write(
                key,
                old -> {
                    result.set(change.apply(decode(key, old)));
                    return encode(key, result.get());
                });
        return result.get();
    }

    /** Removes the value of a key, if it has one. It waits for its turn as {@link #update} does. */
    public void delete(String key) {
        encoded.write(key, old -> null);
    }

    /**
     * Returns the number of values in this member's memory, including those that are arriving or
     * leaving.
     */
    public int size() {
        return encoded.size();
    }

    /**
     * Sets the listener for {@link Exclusive.Store#reset}, which must not access the map. Call it
     * before the registration, which is refused unless you call {@link #onConflict} too.
     */
    public void onReset(BiConsumer<Keys, Reason> listener) {
        encoded.onReset = Objects.requireNonNull(listener, "listener");
    }

    /**
     * Sets the listener for {@link Exclusive.Store#conflict}, which must not access the map. Call
     * it before the registration. The keys keep their values.
     */
    public void onConflict(BiConsumer<Keys, Reason> listener) {
        encoded.onConflict = Objects.requireNonNull(listener, "listener");
    }

    Exclusive.Store store() {
        return encoded;
    }

    private Optional<V> decode(String key, byte[] bytes) {
        try {
            return bytes == null ? Optional.empty() : Optional.of(decoder.decode(bytes));
        } catch (IOException e) {
            throw new UncheckedIOException(
                    "cannot decode the value of the key '" + Errors.cleanText(key) + "'", e);
        }
    }

    private byte[] encode(String key, V value) {
        Objects.requireNonNull(value, "an update has returned null; use delete to remove a value");
        try {
            return Objects.requireNonNull(encoder.encode(value), "the result of the encoder");
        } catch (IOException e) {
            throw new UncheckedIOException(
                    "cannot encode the value of the key '" + Errors.cleanText(key) + "'", e);
        }
    }
}
