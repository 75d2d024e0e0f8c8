// SPDX-License-Identifier: MIT
package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import regfast.Exclusive;
import regfast.Keys;

/** The state that moves with its keys. */
final class Counts implements Exclusive.Store {
    private final Map<String, Long> counts = new ConcurrentHashMap<>();

    long add(String key) {
        return counts.merge(key, 1L, Long::sum);
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        for (Map.Entry<String, Long> entry : counts.entrySet()) {
            if (keys.includes(entry.getKey())) {
                sink.add(entry.getKey(), entry.getValue().toString().getBytes(UTF_8));
            }
        }
    }

    @Override
    public void install(byte[] key, byte[] value) {
        counts.put(new String(key, UTF_8), Long.valueOf(new String(value, UTF_8)));
    }

    @Override
    public void drop(Keys keys) {
        counts.keySet().removeIf(keys::includes);
    }
}
