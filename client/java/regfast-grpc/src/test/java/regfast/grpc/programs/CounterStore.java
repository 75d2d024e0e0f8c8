// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import regfast.Exclusive;
import regfast.Keys;

/** The counts of a member. It prints "pack TIME ENTRIES" and "reset TIME REASON KEY...". */
final class CounterStore implements Exclusive.Store {
    private static final int BALLAST_ENTRY_SIZE = 4000;

    private final String id;
    private final Map<String, byte[]> entries = new ConcurrentHashMap<>();

    /** The methods that fail at their next call. */
    private final Set<String> failing =
            Collections.synchronizedSet(
                    new HashSet<>(List.of(Counters.text("FAIL_ONCE").split(",", -1))));

    CounterStore(String id) {
        this.id = id;
    }

    /** Returns the reply. */
    String add(String key) {
        LockSupport.parkNanos(1_000_000); // so that keys stop during requests
        byte[] count = entries.merge(key, new byte[] {'1'}, (old, one) -> increment(old));
        return id + " " + new String(count, UTF_8) + "\n";
    }

    private void failOnce(String method) {
        if (failing.remove(method)) {
            throw new AssertionError(method + " fails once");
        }
    }

    private static byte[] increment(byte[] count) {
        return String.valueOf(Integer.parseInt(new String(count, UTF_8)) + 1).getBytes(UTF_8);
    }

    @Override
    public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
        List<Map.Entry<String, byte[]>> packed =
                entries.entrySet().stream().filter(entry -> keys.includes(entry.getKey())).toList();
        System.out.println("pack " + Counters.now() + " " + packed.size());
        long delay = Counters.duration("PACK_DELAY", Duration.ZERO).toNanos();
        for (Map.Entry<String, byte[]> entry : packed) {
            LockSupport.parkNanos(delay);
            sink.add(entry.getKey(), entry.getValue());
            failOnce("pack");
        }
    }

    @Override
    public void install(byte[] key, byte[] value) {
        if (value.length > 0 && value[0] == '#') {
            throw new IllegalArgumentException("the value has another format");
        }
        if (entries.put(new String(key, UTF_8), value) != null) {
            System.err.println("an old entry has not been dropped");
            Runtime.getRuntime().halt(1);
        }
        failOnce("install");
    }

    @Override
    public void drop(Keys keys) {
        if (!entries.isEmpty()) {
            failOnce("drop");
        }
        entries.keySet().removeIf(keys::includes);
    }

    @Override
    public void conflict(Keys keys, Exclusive.Reason reason) {
        reset(keys, reason);
    }

    @Override
    public void reset(Keys keys, Exclusive.Reason reason) {
        String named =
                IntStream.range(0, Counters.KEYS)
                        .mapToObj(Counters::key)
                        .filter(keys::includes)
                        .collect(Collectors.joining(" "));
        String word = reason.name().toLowerCase(Locale.ROOT);
        System.out.println("reset " + Counters.now() + " " + word + " " + named);
        int ballast = reason == Exclusive.Reason.NEW_GROUP ? Counters.number("BALLAST", 0) : 0;
        for (int i = 0; i < ballast / BALLAST_ENTRY_SIZE; i++) {
            entries.put("ballast-" + i, new byte[BALLAST_ENTRY_SIZE]);
        }
    }
}
