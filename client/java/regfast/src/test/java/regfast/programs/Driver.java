// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletionException;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import regfast.Choice;
import regfast.Client;
import regfast.ClusterState;
import regfast.MatchOptions;
import regfast.Moves;
import regfast.Owner;
import regfast.Ownership;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.Tracker;
import regfast.Transfer;
import regfast.Watch;

/** The Java library in the conformance suite: see docs/internals/conformance.md. */
public final class Driver {
    private static final List<Code> REFUSALS = List.of(Code.UNAUTHENTICATED, Code.DENIED, Code.TLS);

    private final Client client;
    private final String group;
    private Watch watch;
    private Tracker tracker;
    private Registration registration;
    private int gaps;
    private Consumer<Service.Builder> rebalancing = service -> {};
    private volatile Thread serving;

    private Driver(Client client, String group) {
        this.client = client;
        this.group = group;
    }

    public static void main(String[] arguments) throws IOException {
        long heartbeat = variable("RF_HEARTBEAT_MS").map(Long::parseLong).orElse(500L);
        Client.Builder builder =
                Client.builder(arguments[0])
                        .inOrder(variable("RF_RANDOM_ORDER").isEmpty())
                        .staleAfter(Duration.ofMillis(2 * heartbeat))
                        .discovery(variable("RF_NO_DISCOVERY").isEmpty());
        variable("RF_MAX_COPY_MEMORY").map(Long::parseLong).ifPresent(builder::maxCopyMemory);
        // A new JVM loads its TLS code during the first request, which is slow on a busy machine.
        variable("REGFAST_CA").ifPresent(file -> builder.timeout(Duration.ofSeconds(20)));
        PrintStream out = new PrintStream(System.out, true, UTF_8);
        try (Client client = builder.build()) {
            Driver driver = new Driver(client, arguments[1]);
            BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                out.println(driver.answer(line.split(" ", -1)));
            }
            driver.serving = null;
        }
        requireNoThreads();
    }

    /**
     * Makes every scenario check that closing leaves no thread of the library, except in a DNS
     * lookup, which nothing can interrupt.
     */
    private static void requireNoThreads() {
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().startsWith("regfast-")
                    && !thread.getName().equals("regfast-dns")) {
                throw new AssertionError(thread + " has outlived its client");
            }
        }
    }

    private static Optional<String> variable(String name) {
        return Optional.ofNullable(System.getenv(name));
    }

    private String answer(String[] words) {
        try {
            return run(words[0], Arrays.copyOfRange(words, 1, words.length));
        } catch (CompletionException e) {
            return "error " + lowerCase(((RegfastException) e.getCause()).code());
        } catch (RegfastException e) {
            return "error " + lowerCase(e.code());
        } catch (IllegalArgumentException e) {
            return "error invalid";
        }
    }

    private String run(String command, String[] words) {
        return switch (command) {
            case "remote" -> remote(number(words[0]), key(words[1]));
            case "local" -> local(number(words[0]), key(words[1]));
            case "choose" -> choose(words[0], number(words[1]), words[2], key(words[3]));
            case "across" -> across(words[0], number(words[1]), key(words[2]));
            case "status" -> status();
            case "owns" -> owns(words[0], key(words[1]));
            case "moves" -> tracker.poll().map(this::describe).orElse("");
            case "gaps" -> String.valueOf(gaps);
            case "state" -> registration.error().map(Driver::stateOf).orElse("joined");
            default -> {
                act(command, words);
                yield "";
            }
        };
    }

    private void act(String command, String[] words) {
        switch (command) {
            case "watch" -> {
                watch = client.watch(group);
                watch.ready().join();
            }
            case "track" -> tracker = watch.track(words[0]);
            case "register" -> register(words);
            case "rebalance" -> rebalance(number(words[0]), number(words[1]));
            case "serve" -> serve(words);
            case "weight" -> registration.setWeight(number(words[0])).join();
            case "healthy" -> setHealth(words[0].equals("1"));
            case "received" -> registration.handoverReceived(words[0]);
            case "leave" -> registration.shutdown().join();
            default -> throw new UnsupportedOperationException(command);
        }
    }

    private String remote(int count, byte[] key) {
        List<Owner> owners =
                count == 1
                        ? List.of(client.match(group, key).join())
                        : client.owners(group, key, count).join();
        return lowerCase(owners.get(0).state()) + " " + describe(owners);
    }

    private String local(int count, byte[] key) {
        return describe(count == 1 ? List.of(watch.match(key)) : watch.owners(key, count));
    }

    private String choose(String place, int cost, String zone, byte[] key) {
        MatchOptions options = new MatchOptions(zone, cost);
        Choice choice =
                place.equals("local")
                        ? watch.match(key, options)
                        : client.match(group, key, options).join();
        String role = choice.isOwner() ? " owner " : " copy ";
        return describe(List.of(choice.owner())) + role + choice.zone();
    }

    private String across(String place, int count, byte[] key) {
        return describe(
                place.equals("local")
                        ? watch.ownersAcrossZones(key, count)
                        : client.ownersAcrossZones(group, key, count).join());
    }

    private String status() {
        Optional<Code> refusal =
                watch.error().map(RegfastException::code).filter(REFUSALS::contains);
        return refusal.map(code -> "error " + lowerCase(code)).orElse(lowerCase(watch.state()));
    }

    private String owns(String id, byte[] key) {
        try {
            Ownership ownership = watch.ownership(id, key);
            return (ownership.mine() ? "mine " : "other ") + certainty(ownership.owner().state());
        } catch (RegfastException e) {
            if (e.code() != Code.NOT_FOUND) {
                throw e;
            }
            return "other " + certainty(watch.state());
        }
    }

    private static String certainty(ClusterState state) {
        return state == ClusterState.CURRENT ? "current" : "unsure";
    }

    private void register(String[] words) {
        Service.Builder service =
                Service.builder(group, words[0], words[1])
                        .ttl(Duration.ofSeconds(number(words[2])))
                        .slowStart(Duration.ofSeconds(number(words[4])))
                        .drainDelay(Duration.ofMillis(100))
                        .metadata(Map.of("zone", "home"));
        if (number(words[3]) > 0) {
            service.handoverTimeout(Duration.ofSeconds(number(words[3]))).handover(Driver::report);
        }
        rebalancing.accept(service);
        registration = client.register(service.build());
    }

    private void rebalance(int intervalMillis, int holdMillis) {
        rebalancing =
                service -> {
                    service.loadInterval(Duration.ofMillis(intervalMillis));
                    if (holdMillis > 0) {
                        service.rebalance(true).rebalanceHold(Duration.ofMillis(holdMillis));
                    }
                };
    }

    private void serve(String[] words) {
        List<byte[]> keys = Arrays.stream(words).skip(1).map(Driver::key).toList();
        Thread thread = new Thread(() -> reportRequests(number(words[0]), keys));
        thread.setDaemon(true);
        serving = thread;
        thread.start();
    }

    /** Runs until another thread serves. */
    private void reportRequests(long rate, List<byte[]> keys) {
        String id = registration.service().id();
        long start = System.nanoTime();
        for (long count = 0; serving == Thread.currentThread(); LockSupport.parkNanos(5_000_000)) {
            for (; count * 1_000_000_000 < (System.nanoTime() - start) * rate; count++) {
                keys.stream()
                        .filter(key -> owns(id, key).startsWith("mine"))
                        .forEach(key -> registration.served(key, 1));
            }
        }
    }

    private static void report(Transfer transfer) {
        System.err.println("transfer " + transfer.id() + sample("", transfer::includes));
    }

    private void setHealth(boolean isHealthy) {
        if (isHealthy) {
            registration.setHealthy();
        } else {
            registration.setUnhealthy("the check fails");
        }
    }

    private static String stateOf(RegfastException error) {
        return switch (error.code()) {
            case STANDBY -> "waiting";
            case LEASE_LOST -> "lost";
            case DELETED, CLOSED -> "left";
            default -> "joining";
        };
    }

    private String describe(Moves moves) {
        gaps += moves.wasStale() ? 1 : 0;
        return sample("-", moves::isLost) + sample("+", moves::isGained);
    }

    private static String describe(List<Owner> owners) {
        return owners.get(0).fencingToken()
                + owners.stream()
                        .map(owner -> " " + owner.id() + "=" + owner.address())
                        .collect(Collectors.joining());
    }

    /** Lists the keys of the sample that are included, each after a space and the prefix. */
    private static String sample(String prefix, Predicate<byte[]> includes) {
        return IntStream.range(0, 100)
                .mapToObj(number -> new byte[] {(byte) number})
                .filter(includes)
                .map(key -> " " + prefix + HexFormat.of().formatHex(key))
                .collect(Collectors.joining());
    }

    private static String lowerCase(Enum<?> value) {
        return value.name().toLowerCase(Locale.ROOT);
    }

    private static int number(String word) {
        return Integer.parseInt(word);
    }

    private static byte[] key(String word) {
        return HexFormat.of().parseHex(word);
    }
}
