// SPDX-License-Identifier: MIT
package regfast;

import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import regfast.Exclusive.Reason;
import regfast.internal.exclusive.EncodedMap;

/**
 * Has one value for each key, and moves the values with their keys. Pass it to {@link
 * Exclusive#builder(ExclusiveMap)}. It serves only one registration. It is thread-safe. It is
 * neither replicated nor persistent, so a crash loses the member's values. To save them when the
 * whole group stops, see {@link #remaining}.
 *
 * <p>The map stores the values encoded. Each value that it returns is a copy, and only an update
 * changes the stored one. An IOException of the encoder or the decoder is thrown as an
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
 * <p>If two members have served a key, only a successful update or deletion makes the newer
 * member's value win.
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

    /** A value that was still in the map when its member left. */
    public interface RemainingEntry<V> {
        /** Returns the key. Bytes that are not valid UTF-8 become U+FFFD. */
        String key();

        /**
         * Returns a copy of the key's bytes. Save these if members in other languages write keys
         * that are not UTF-8. Only such a member can restore those keys.
         */
        byte[] keyBytes();

        /** Decodes a copy of the value. A failure of the decoder affects no other entry. */
        V value();

        /**
         * Returns whether another member may have a newer value for the key, or may have deleted
         * it. That is so if the key's transfer has no known outcome, if the lease may have expired,
         * or if the group goes on.
         */
        boolean inDoubt();
    }

    private final EncodedMap<V> encoded;

    /** Creates an empty map. */
    public ExclusiveMap(Encoder<V> encoder, Decoder<V> decoder) {
        encoded = new EncodedMap<>(encoder, decoder);
    }

    /** Returns the value of a key, if it has one. It does not wait for an update in progress. */
    public Optional<V> get(String key) {
        return encoded.attached().get(key);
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
     * @throws NullPointerException if the function returns null; {@link #updateOrDelete} can delete
     */
    public V update(String key, Function<Optional<V>, V> change) {
        Optional<V> stored = updateOrDelete(key, old -> requireValue(change.apply(old)));
        return stored.orElseThrow();
    }

    private Optional<V> requireValue(V value) {
        Objects.requireNonNull(value, "an update has returned null; use updateOrDelete to delete");
        return Optional.of(value);
    }

    /**
     * Is like {@link #update}, but deletes the key if the function returns an empty result. That
     * counts as a write even if the key had no value. A null result is an error.
     */
    public Optional<V> updateOrDelete(String key, UnaryOperator<Optional<V>> change) {
        return encoded.attached().update(key, change);
    }

    /** Removes the value of a key, if it has one. It waits for its turn as {@link #update} does. */
    public void delete(String key) {
        encoded.attached().delete(key);
    }

    /**
     * Returns a new list of the keys that this member serves and has values for, in no useful
     * order. Listing holds up neither requests nor moves, so a key may have gone when you use it,
     * and keys that are added or moving meanwhile may be missing. The list is empty before the
     * registration and after the member has left.
     */
    public List<String> keys() {
        return encoded.keys();
    }

    /**
     * Returns a new list of the values that nobody has taken, in no useful order, so that they can
     * be saved when the whole group stops. Call it after {@link Registration#close} or {@link
     * Registration#leaveNow}, even if that has failed. With the Spring starter, call it when a bean
     * is destroyed.
     *
     * <p>The values include each successful update, because one that is still running by then
     * fails. Expired values are left out. The call removes nothing. Restore the values with {@link
     * #update}.
     *
     * @throws IllegalStateException before the member has left
     */
    public List<RemainingEntry<V>> remaining() {
        return encoded.remaining();
    }

    /**
     * Lets values expire. The function returns when a value is due by the wall clock, or an empty
     * result for never. A value that is due is hidden and deleted, unless you call {@link #onDue}.
     *
     * <p>The function is called for each value that is stored or arrives, so it must be quick, and
     * depend only on the value. If it throws or returns null, that is logged and counted in {@link
     * HandoverStats}, and the value stays until a later call succeeds.
     *
     * @throws IllegalStateException after the registration
     */
    public void due(Function<V, Optional<Instant>> function) {
        encoded.setDue(function);
    }

    /**
     * Gives each key one timer. A due value then stays visible, and the member that serves its key
     * updates it with this function, which gets the key and the value. Return a value with a later
     * or no due time, or an empty result to delete the key. The registration is refused unless you
     * call {@link #due} too.
     *
     * <p>An exception or a null result is logged and counted in {@link HandoverStats}, and changes
     * nothing. After that, and while the value stays due, the function is called again after a
     * delay that doubles from 0.1 s to a minute. Up to 1024 calls for different keys run at once,
     * in threads of the client. A key cannot move until its call returns.
     *
     * <p>A timer fires exactly once across planned moves, unless a leaving member abandons it. Such
     * a member starts no timer, and waits for the running ones for at most the handover timeout. It
     * then discards their results, and they fire again at the next holder. After a crash or a
     * partition a timer may fire twice, or never.
     *
     * @throws IllegalStateException after the registration
     */
    public void onDue(BiFunction<String, V, Optional<V>> function) {
        encoded.setOnDue(function);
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
}
