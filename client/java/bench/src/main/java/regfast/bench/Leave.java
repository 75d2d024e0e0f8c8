// SPDX-License-Identifier: MIT
package regfast.bench;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import regfast.Admission;
import regfast.Client;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.Keys;
import regfast.RegfastException;
import regfast.Registration;
import regfast.Service;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;
import regfast.testing.TestRegistry;

/**
 * Measures the longest wait for a key while one of five members leaves. The members share this JVM,
 * and transfer by HTTP. The arguments are "map" or "scan", and the number of the leaver's entries.
 */
public final class Leave {
    private static final int MEMBERS = 5;
    private static final int VALUE_SIZE = 100;
    private static final int CALLERS = 16;

    /** A store without an index. */
    private static final class FullScan implements Exclusive.Store {
        final Map<String, byte[]> values = new ConcurrentHashMap<>();

        @Override
        public void pack(Keys keys, Exclusive.Sink sink) throws IOException {
            for (var value : values.entrySet()) {
                if (keys.includes(value.getKey())) {
                    sink.add(value.getKey(), value.getValue());
                }
            }
        }

        @Override
        public void install(byte[] key, byte[] value) {
            values.put(new String(key, UTF_8), value);
        }

        @Override
        public void drop(Keys keys) {
            values.keySet().removeIf(keys::includes);
        }
    }

    private final class Node {
        final ExclusiveMap<byte[]> map = new ExclusiveMap<>(bytes -> bytes, bytes -> bytes);
        final FullScan scan = new FullScan();
        final HttpServer server =
                HttpServer.create(new InetSocketAddress(InetAddress.ofLiteral("127.0.0.1"), 0), 0);
        final Registration member;

        Node(String id) throws IOException {
            Exclusive.Builder exclusive =
                    usesMap ? Exclusive.builder(map) : Exclusive.builder(scan);
            String address = "127.0.0.1:" + server.getAddress().getPort();
            member =
                    client.register(
                            Service.builder("leave", id, address)
                                    .ttl(Duration.ofMinutes(1))
                                    .drainDelay(Duration.ofMillis(10))
                                    .exclusive(
                                            exclusive.secret("the secret of a benchmark").build())
                                    .build());
            server.setExecutor(pool);
            server.createContext(
                    "/",
                    new OwnershipHandler(
                            new OwnershipGuard(member, 1), exchange -> null, HttpExchange::close));
            server.start();
        }

        void put(String key) {
            if (usesMap) {
                map.update(key, old -> new byte[VALUE_SIZE]);
            } else {
                scan.values.put(key, new byte[VALUE_SIZE]);
            }
        }

        /** Returns false if the member refuses the key, and throws if its value is lost. */
        boolean read(String key) {
            try {
                Admission admission = member.acquire(key);
                try (admission) {
                    Objects.requireNonNull(
                            usesMap ? map.get(key).orElse(null) : scan.values.get(key), key);
                }
                return true;
            } catch (RegfastException refused) {
                return false;
            }
        }
    }

    private final ExecutorService pool = Executors.newCachedThreadPool();
    private final Map<String, Node> nodes = new HashMap<>();
    private final List<String> sample = new ArrayList<>();
    private final Client client;
    private final boolean usesMap;

    private Leave(Client client, boolean usesMap) {
        this.client = client;
        this.usesMap = usesMap;
    }

    public static void main(String[] arguments) throws Exception {
        System.setProperty("sun.net.httpserver.nodelay", "true");
        try (TestRegistry registry = TestRegistry.start();
                Client client = Client.builder(registry.address()).build()) {
            Leave leave = new Leave(client, arguments[0].equals("map"));
            try {
                leave.measure(Integer.parseInt(arguments[1]));
                leave.nodes.values().forEach(node -> node.member.close());
            } finally {
                leave.nodes.values().forEach(node -> node.server.stop(0));
                leave.pool.shutdownNow();
            }
        }
    }

    private Node prepare(int entries) throws IOException, InterruptedException {
        for (int i = 0; i < MEMBERS; i++) {
            Node node = new Node("m" + i);
            nodes.put("m" + i, node);
            while (node.member.readinessError().isPresent()
                    || node.member.member().filter(regfast.Member::inRing).isEmpty()) {
                Thread.sleep(10);
            }
        }
        Node leaver = nodes.get("m" + (MEMBERS - 1));
        for (int i = 0, stored = 0; stored < entries; i++) {
            String key = "key-" + i;
            if (ownerOf(key) != leaver) {
                continue;
            }
            leaver.put(key);
            if (stored++ % 10 == 0) {
                sample.add(key);
            }
        }
        System.gc();
        return leaver;
    }

    private Node ownerOf(String key) {
        return nodes.get(nodes.get("m0").member.watch().match(key).id());
    }

    private void measure(int entries) throws Exception {
        Node leaver = prepare(entries);
        long start = System.nanoTime();
        Future<Void> left = leaver.member.shutdown();
        List<Future<Long>> callers = new ArrayList<>();
        for (int i = 0; i < CALLERS; i++) {
            callers.add(pool.submit(() -> longestWaitUntil(left)));
        }
        left.get();
        long duration = System.nanoTime() - start;
        long longest = 0;
        for (Future<Long> caller : callers) {
            longest = Math.max(longest, caller.get());
        }
        int moved =
                nodes.values().stream()
                        .filter(node -> node != leaver)
                        .mapToInt(node -> node.map.size() + node.scan.values.size())
                        .sum();
        System.out.printf(
                "longest wait %.2f s, leave %.2f s, lost %d%n",
                longest / 1e9, duration / 1e9, entries - moved);
    }

    private long longestWaitUntil(Future<Void> left) throws InterruptedException {
        long longest = 0;
        while (!left.isDone()) {
            String key = sample.get(ThreadLocalRandom.current().nextInt(sample.size()));
            long start = System.nanoTime();
            while (!ownerOf(key).read(key)) {
                Thread.sleep(1);
            }
            longest = Math.max(longest, System.nanoTime() - start);
            Thread.sleep(10);
        }
        return longest;
    }
}
