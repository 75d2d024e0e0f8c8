// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import regfast.Admission;
import regfast.ExclusiveMap.RemainingEntry;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.MessageReader;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Remaining;
import regfast.internal.ring.Placement;

/** The map of a registered member. It admits each access, and lets a key's writes take turns. */
public final class AttachedMap<V> {
    final MapEntries entries;
    final MapTimers<V> timers;
    private final EncodedMap<V> map;
    private final Gate gate;
    private final Function<byte[], Admission> awaitAdmission;
    private final KeyLocks locks;

    /** This is null until the member has left. It is set under the monitor of the entries. */
    private volatile Remaining remaining;

    AttachedMap(
            EncodedMap<V> map,
            Gate gate,
            Function<byte[], Admission> awaitAdmission,
            Duration handoverTimeout,
            Warnings warnings) {
        this.map = map;
        this.gate = gate;
        this.awaitAdmission = awaitAdmission;
        locks = new KeyLocks(handoverTimeout.multipliedBy(2));
        TimerQueue queue = new TimerQueue(gate::isServed);
        entries = new MapEntries(queue);
        timers = new MapTimers<>(map, this, gate, queue, warnings);
    }

    public Optional<V> get(String key) {
        byte[] keyBytes = key.getBytes(UTF_8);
        Admission admission = admit(keyBytes);
        try (admission) {
            return load(keyBytes);
        }
    }

    /** Stores and returns the result of a function. An empty result deletes the key. */
    public Optional<V> update(String key, UnaryOperator<Optional<V>> change) {
        byte[] keyBytes = key.getBytes(UTF_8);
        AtomicReference<Optional<V>> result = new AtomicReference<>();
        write(keyBytes, () -> result.set(applyChange(keyBytes, change)));
        return result.get();
    }

    private Optional<V> applyChange(byte[] key, UnaryOperator<Optional<V>> change) {
        Optional<V> result = change.apply(load(key));
        Objects.requireNonNull(
                result, "an update has returned null; return Optional.empty() to delete");
        if (result.isEmpty()) {
            remove(key);
            return result;
        }
        Schedule schedule = timers.schedule(key, result.get(), 0);
        save(key, result.get(), schedule);
        return result;
    }

    public void delete(String key) {
        byte[] keyBytes = key.getBytes(UTF_8);
        write(keyBytes, () -> remove(keyBytes));
    }

    List<String> keys() {
        List<String> keys = new ArrayList<>();
        Placement placement = gate.placement();
        MapEntries.Scan scan = entries.scan(new KeySet(placement, Ranges.ALL));
        while (scan.hasNext()) {
            if (gate.placement() != placement) {
                // The entries have another order now, so the listing starts again.
                return keys();
            }
            for (Map.Entry<byte[], MapEntries.Value> entry : scan.nextChunk()) {
                if (gate.isServed(entry.getKey()) && !timers.hasExpired(entry.getValue())) {
                    keys.add(new String(entry.getKey(), UTF_8));
                }
            }
        }
        return keys;
    }

    /** Ends the writes, so that each of them has either failed or is in what remains. */
    void close(Remaining keys) {
        synchronized (entries) {
            remaining = keys;
        }
    }

    boolean isClosed() {
        return remaining != null;
    }

    /** The map must be closed. */
    List<RemainingEntry<V>> remaining() {
        List<RemainingEntry<V>> result = new ArrayList<>();
        MapEntries.Scan scan = entries.scan(remaining.keys());
        while (scan.hasNext()) {
            for (Map.Entry<byte[], MapEntries.Value> entry : scan.nextChunk()) {
                if (!timers.hasExpired(entry.getValue())) {
                    result.add(new EncodedEntry(entry.getKey(), entry.getValue().bytes));
                }
            }
        }
        return result;
    }

    /**
     * Shares its bytes with the map, so that saving does not need memory for all decoded values.
     */
    private final class EncodedEntry implements RemainingEntry<V> {
        private final byte[] key;
        private final byte[] encoded;

        EncodedEntry(byte[] key, byte[] encoded) {
            this.key = key;
            this.encoded = encoded;
        }

        @Override
        public String key() {
            return new String(key, UTF_8);
        }

        @Override
        public byte[] keyBytes() {
            return key.clone();
        }

        @Override
        public V value() {
            return map.decode(key, encoded);
        }

        @Override
        public boolean inDoubt() {
            return remaining.inDoubt().contains(remaining.keys().placement().position(key));
        }
    }

    /** Adds an arriving value, if it can be decoded. */
    void install(byte[] key, byte[] encoded) throws IOException {
        if (encoded.length > MessageReader.MAX_VALUE_SIZE) {
            throw new IOException(
                    "the value has %d bytes, and a map allows %d"
                            .formatted(encoded.length, MessageReader.MAX_VALUE_SIZE));
        }
        V value = map.decode(key, encoded);
        Schedule schedule = timers.schedule(key, value, 0);
        entries.install(key, encoded, schedule);
    }

    private Admission admit(byte[] key) {
        if (key.length > Checks.MAX_KEY_SIZE) {
            throw Errors.keyTooLong(key);
        }
        try {
            return awaitAdmission.apply(key);
        } catch (RegfastException refusal) {
            checkOpen();
            throw refusal;
        }
    }

    /** Runs an action while its key is admitted and locked. Its success counts as a use. */
    private void write(byte[] key, Runnable action) {
        Admission admission = admit(key);
        try (admission) {
            withLock(key, turn -> action.run());
            gate.noteUse(admission);
        }
    }

    void withLock(byte[] key, Consumer<KeyLocks.Turn> action) {
        // Strings with unpaired surrogates can have the same bytes, and then need one lock.
        try (KeyLocks.Turn turn = locks.awaitTurn(new String(key, UTF_8))) {
            checkOpen();
            action.accept(turn);
        }
    }

    private Optional<V> load(byte[] key) {
        MapEntries.Value stored = entries.get(gate.placement(), key);
        if (stored == null || timers.hasExpired(stored)) {
            return Optional.empty();
        }
        return Optional.of(map.decode(key, stored.bytes));
    }

    void save(byte[] key, V value, Schedule schedule) {
        byte[] encoded = map.encode(key, value);
        synchronized (entries) {
            // The member may have left during the update.
            checkOpen();
            entries.put(gate.placement(), key, encoded, schedule);
        }
    }

    void remove(byte[] key) {
        synchronized (entries) {
            checkOpen();
            entries.remove(gate.placement(), key);
        }
    }

    private void checkOpen() {
        if (isClosed()) {
            throw new RegfastException(
                    Code.CLOSED, "the map's member has left its group; retry at the key's owner");
        }
    }
}
