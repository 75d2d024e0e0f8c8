// SPDX-License-Identifier: MIT
package regfast.bench;

import io.lettuce.core.RedisClient;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.stream.IntStream;
import regfast.Client;

/**
 * Measures the lookups a second of Client.match, or the GETs of Lettuce, from one thread. The
 * arguments are regfast|redis HOST:PORT GROUP IN_FLIGHT SECONDS. bench/scripts/libraries.py runs
 * it.
 */
public final class RemoteLookups {
    private static final double WARM_UP_SECONDS = 5;
    private static final List<String> KEYS =
            IntStream.range(0, 1024).mapToObj(number -> "key-" + number).toList();

    private RemoteLookups() {}

    public static void main(String[] arguments) throws ExecutionException, InterruptedException {
        Function<String, Future<?>> lookup = connect(arguments[0], arguments[1], arguments[2]);
        int inFlight = Integer.parseInt(arguments[3]);
        measure(lookup, inFlight, WARM_UP_SECONDS);
        long rate = measure(lookup, inFlight, Double.parseDouble(arguments[4]));
        System.out.println("{\"per_second\": " + rate + "}");
        System.exit(0);
    }

    private static Function<String, Future<?>> connect(String side, String address, String group) {
        if (side.equals("redis")) {
            return RedisClient.create("redis://" + address).connect().async()::get;
        }
        Client client = Client.builder(address).build();
        return key -> client.match(group, key);
    }

    private static long measure(Function<String, Future<?>> lookup, int inFlight, double seconds)
            throws ExecutionException, InterruptedException {
        var calls = new ArrayDeque<Future<?>>();
        int count = 0;
        long start = System.nanoTime();
        while (System.nanoTime() - start < (long) (seconds * 1e9)) {
            calls.add(lookup.apply(KEYS.get(count++ % KEYS.size())));
            if (calls.size() == inFlight) {
                Objects.requireNonNull(calls.remove().get(), "Redis lacks a key: SET it first");
            }
        }
        for (Future<?> call : calls) {
            call.get();
        }
        return Math.round(count * 1e9 / (double) (System.nanoTime() - start));
    }
}
