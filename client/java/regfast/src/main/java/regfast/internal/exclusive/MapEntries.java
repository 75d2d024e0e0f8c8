// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import regfast.Exclusive;
import regfast.Keys;
import regfast.internal.exclusive.rules.KeySet;
import regfast.internal.exclusive.rules.Ranges;
import regfast.internal.exclusive.rules.Size;
import regfast.internal.ring.Placement;

/**
 * The encoded values of a map during one registration, in the order of their keys' positions. It
 * follows the placement of the latest call, because a member that holds all keys keeps them when
 * the placement changes. It keeps the arrays that it gets, which must never change.
 */
final class MapEntries {
    /** A scan visits this many entries each time that it holds the lock. */
    private static final int CHUNK_SIZE = 64;

    private static final class Key {
        final long position;
        final byte[] bytes;

        Key(long position, byte[] bytes) {
            this.position = position;
            this.bytes = bytes;
        }

        static int compare(Key a, Key b) {
            int order = Long.compareUnsigned(a.position, b.position);
            return order != 0 ? order : Arrays.compare(a.bytes, b.bytes);
        }
    }

    /** An encoded value, with its timer or null. */
    static final class Value {
        final byte[] bytes;
        final TimerQueue.Timer timer;

        private Value(byte[] bytes, TimerQueue.Timer timer) {
            this.bytes = bytes;
            this.timer = timer;
        }
    }

    private final TimerQueue timers;
    private Placement placement = Placement.V2;
    private TreeMap<Key, Value> tree = new TreeMap<>(Key::compare);

    /** Counts the bytes of all keys and values. */
    private long bytes;

    MapEntries(TimerQueue timers) {
        this.timers = timers;
    }

    private NavigableMap<Key, Value> orderedBy(Placement wanted) {
        if (wanted != placement) {
            TreeMap<Key, Value> ordered = new TreeMap<>(Key::compare);
            tree.forEach((key, value) -> ordered.put(place(wanted, key.bytes), value));
            tree = ordered;
            placement = wanted;
        }
        return tree;
    }

    private static Key place(Placement placement, byte[] key) {
        return new Key(placement.position(key), key);
    }

    private static int sizeOf(byte[] key, Value value) {
        return value == null ? 0 : key.length + value.bytes.length;
    }

    synchronized Size size() {
        return new Size(tree.size(), bytes);
    }

    /** Returns null if the key has no value. */
    synchronized Value get(Placement order, byte[] key) {
        return orderedBy(order).get(place(order, key));
    }

    /**
     * Adds or replaces a value. Its timer stays if the due time does, so that frequent updates
     * neither shorten the delay of a retry nor keep the timer from getting its turn.
     */
    synchronized void put(Placement order, byte[] key, byte[] encoded, Schedule schedule) {
        Key placed = place(order, key);
        Value old = orderedBy(order).get(placed);
        TimerQueue.Timer timer = old == null ? null : old.timer;
        boolean keepsTimer =
                timer != null
                        && timer.schedule.due().equals(schedule.due())
                        && timer.schedule.retries() >= schedule.retries();
        if (!keepsTimer) {
            timers.cancel(timer);
            timer = timers.create(key, schedule);
        }
        Value value = new Value(encoded, timer);
        tree.put(placed, value);
        bytes += sizeOf(key, value) - sizeOf(key, old);
    }

    synchronized void remove(Placement order, byte[] key) {
        Value old = orderedBy(order).remove(place(order, key));
        if (old != null) {
            forget(key, old);
        }
    }

    private void forget(byte[] key, Value removed) {
        bytes -= sizeOf(key, removed);
        timers.cancel(removed.timer);
    }

    /** Gives a value another schedule, if it still has this timer. */
    synchronized void reschedule(TimerQueue.Timer timer, Schedule schedule) {
        Key placed = place(placement, timer.key);
        Value value = tree.get(placed);
        if (value == null || value.timer != timer) {
            return;
        }
        timers.cancel(timer);
        TimerQueue.Timer next = timers.create(timer.key, schedule);
        tree.put(placed, new Value(value.bytes, next));
    }

    /** Adds an arriving value, and fails if its key has one. */
    synchronized void install(byte[] key, byte[] encoded, Schedule schedule) throws IOException {
        TimerQueue.Timer timer = timers.create(key, schedule);
        Value value = new Value(encoded, timer);
        Value existing = tree.putIfAbsent(place(placement, key), value);
        if (existing != null) {
            timers.cancel(timer);
            throw new IOException(
                    "the key has several entries, but a map has one value for each key;"
                            + " let the sender pack one");
        }
        bytes += sizeOf(key, value);
    }

    void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        Scan scan = scan((KeySet) keys);
        while (scan.hasNext()) {
            for (Map.Entry<byte[], Value> entry : scan.nextChunk()) {
                sink.add(entry.getKey(), entry.getValue().bytes);
            }
        }
    }

    void drop(Keys keys) {
        Scan scan = new Scan((KeySet) keys, /* removes= */ true);
        while (scan.hasNext()) {
            scan.nextChunk();
        }
    }

    Scan scan(KeySet keys) {
        return new Scan(keys, /* removes= */ false);
    }

    /** Visits the entries of some keys, and either returns or removes them. */
    final class Scan {
        private final KeySet keys;
        private final boolean removes;
        private int range;

        /** The next chunk begins at this key, which is null at the start of a range. */
        private Key resumeAt;

        Scan(KeySet keys, boolean removes) {
            this.keys = keys;
            this.removes = removes;
        }

        boolean hasNext() {
            return range < keys.ranges().size();
        }

        List<Map.Entry<byte[], Value>> nextChunk() {
            Key from =
                    resumeAt != null ? resumeAt : new Key(keys.ranges().first(range), new byte[0]);
            List<Map.Entry<byte[], Value>> chunk = new ArrayList<>();
            synchronized (MapEntries.this) {
                resumeAt = visit(from, chunk);
            }
            if (resumeAt == null) {
                range++;
            }
            return chunk;
        }

        /** Returns the key at which the range continues, or null. */
        private Key visit(Key from, List<Map.Entry<byte[], Value>> chunk) {
            var rest = orderedBy(keys.placement()).tailMap(from).entrySet().iterator();
            for (int visited = 0; rest.hasNext(); visited++) {
                Map.Entry<Key, Value> entry = rest.next();
                Key key = entry.getKey();
                if (Ranges.isBelow(keys.ranges().last(range), key.position)) {
                    return null;
                }
                if (visited == CHUNK_SIZE) {
                    return key;
                }
                if (removes) {
                    forget(key.bytes, entry.getValue());
                    rest.remove();
                } else {
                    chunk.add(Map.entry(key.bytes, entry.getValue()));
                }
            }
            return null;
        }
    }
}
