// SPDX-License-Identifier: MIT
package example;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.springframework.stereotype.Component;
import regfast.Exclusive;
import regfast.Keys;

/** Has one entry for each write. */
@Component
final class Journal implements Exclusive.Store {
    private final Queue<String> writes = new ConcurrentLinkedQueue<>();
    private final CompletableFuture<Void> permission = new CompletableFuture<>();

    /** Returns the number of writes to the key, including this one. */
    String write(String key) {
        writes.add(key);
        return Long.toString(writes.stream().filter(key::equals).count());
    }

    /** Stands for slow work: it blocks until {@link #proceed} is called. */
    String writeSlowly(String key) {
        System.out.println("began " + key);
        permission.join();
        return write(key);
    }

    void proceed() {
        permission.complete(null);
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        for (String key : writes.stream().filter(keys::includes).toList()) {
            sink.add(key, new byte[0]);
        }
    }

    @Override
    public void install(byte[] key, byte[] value) {
        writes.add(new String(key, StandardCharsets.UTF_8));
    }

    @Override
    public void drop(Keys keys) {
        writes.removeIf(keys::includes);
    }
}
