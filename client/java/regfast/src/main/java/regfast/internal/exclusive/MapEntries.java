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
import regfast.Exclusive.Reason;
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
final class MapEntries implements Exclusive.Store {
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

    private final EncodedMap map;
    private Placement placement = Placement.V2;
    private TreeMap<Key, byte[]> tree = new TreeMap<>(Key::compare);

    /** Counts the bytes of all keys and values. */
    private long bytes;

    MapEntries(EncodedMap map) {
        this.map = map;
    }

    private NavigableMap<Key, byte[]> orderedBy(Placement wanted) {
        if (wanted != placement) {
            TreeMap<Key, byte[]> ordered = new TreeMap<>(Key::compare);
            tree.forEach((key, value) -> ordered.put(place(wanted, key.bytes), value));
            tree = ordered;
            placement = wanted;
        }
        return tree;
    }

    private static Key place(Placement placement, byte[] key) {
        return new Key(placement.position(key), key);
    }

    private static int sizeOf(byte[] key, byte[] value) {
        return value == null ? 0 : key.length + value.length;
    }

    synchronized Size size() {
        return new Size(tree.size(), bytes);
    }

    /** Returns null if the key has no value. */
    synchronized byte[] get(Placement order, byte[] key) {
        return orderedBy(order).get(place(order, key));
    }

    /** Replaces a value, or removes it for null. */
    synchronized void set(Placement order, byte[] key, byte[] value) {
        Key placed = place(order, key);
        byte[] old =
                value == null
                        ? orderedBy(order).remove(placed)
                        : orderedBy(order).put(placed, value);
        bytes += sizeOf(key, value) - sizeOf(key, old);
    }

    @Override
    public void install(byte[] key, byte[] value) throws IOException {
        map.validate(value);
        synchronized (this) {
            byte[] existing = tree.putIfAbsent(place(placement, key), value);
            if (existing != null) {
                throw new IOException(
                        "the key has several entries, but a map has one value for each key;"
                                + " let the sender pack one");
            }
            bytes += sizeOf(key, value);
        }
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        for (Scan scan = new Scan((KeySet) keys, false); scan.hasNext(); ) {
            for (Map.Entry<byte[], byte[]> entry : scan.nextChunk()) {
                sink.add(entry.getKey(), entry.getValue());
            }
        }
    }

    @Override
    public void drop(Keys keys) {
        for (Scan scan = new Scan((KeySet) keys, true); scan.hasNext(); ) {
            scan.nextChunk();
        }
    }

    @Override
    public void reset(Keys keys, Reason reason) {
        if (map.onReset != null) {
            map.onReset.accept(keys, reason);
        }
    }

    @Override
    public void conflict(Keys keys, Reason reason) {
        if (map.onConflict != null) {
            map.onConflict.accept(keys, reason);
        }
    }

    /** Visits the entries of some keys, and either returns or removes them. */
    private final class Scan {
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

        List<Map.Entry<byte[], byte[]>> nextChunk() {
            Key from =
                    resumeAt != null ? resumeAt : new Key(keys.ranges().first(range), new byte[0]);
            List<Map.Entry<byte[], byte[]>> chunk = new ArrayList<>();
            synchronized (MapEntries.this) {
                resumeAt = visit(from, chunk);
            }
            if (resumeAt == null) {
                range++;
            }
            return chunk;
        }

        /** Returns the key at which the range continues, or null. */
        private Key visit(Key from, List<Map.Entry<byte[], byte[]>> chunk) {
            var rest = orderedBy(keys.placement()).tailMap(from).entrySet().iterator();
            for (int visited = 0; rest.hasNext(); visited++) {
                Map.Entry<Key, byte[]> entry = rest.next();
                Key key = entry.getKey();
                if (Ranges.isBelow(keys.ranges().last(range), key.position)) {
                    return null;
                }
                if (visited == CHUNK_SIZE) {
                    return key;
                }
                if (removes) {
                    bytes -= sizeOf(key.bytes, entry.getValue());
                    rest.remove();
                } else {
                    chunk.add(Map.entry(key.bytes, entry.getValue()));
                }
            }
            return null;
        }
    }
}
