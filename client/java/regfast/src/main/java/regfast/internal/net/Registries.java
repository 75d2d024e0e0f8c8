// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.net.InetAddress;
import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.internal.Checks;
import regfast.internal.HostPort;
import regfast.internal.Names;
import regfast.internal.wire.Reply;

/** The addresses that the user has given, and those that registries have listed. */
public final class Registries {
    static final int DEFAULT_PORT = 9800;
    static final int MAX_GIVEN = 16;
    private static final int MAX_LEARNED = 32;

    /** The text between two commas, without the white space around it. */
    private static final Pattern ENTRY = Pattern.compile("[^, \t\r\n](?:[^,]*[^, \t\r\n])?");

    private final List<Target> given;
    private final boolean inOrder;
    private volatile List<Target> learned = List.of();

    public Registries(List<Target> given, boolean inOrder) {
        this.given = given;
        this.inOrder = inOrder;
    }

    /**
     * Parses the user's list, by the rule that tests/vectors/registries checks in every library.
     *
     * @throws IllegalArgumentException if it is empty, or an entry is invalid
     */
    public static List<Target> parse(String addresses) {
        List<Target> targets =
                ENTRY.matcher(addresses)
                        .results()
                        .map(entry -> parseOne(entry.group()))
                        .distinct()
                        .toList();
        if (targets.isEmpty()) {
            throw new IllegalArgumentException("no registry given: expected HOST:PORT,...");
        }
        Checks.range("the number of registries", targets.size(), 1, MAX_GIVEN);
        return targets;
    }

    private static Target parseOne(String text) {
        String entry = text.startsWith(":") ? "localhost" + text : text;
        return HostPort.parse(entry)
                .or(() -> HostPort.parse(entry + ":" + DEFAULT_PORT))
                .filter(address -> address.hasName() || address.ip().isPresent())
                .map(address -> new Target(address, address.host(), false))
                .orElseThrow(() -> invalid(text));
    }

    private static IllegalArgumentException invalid(String entry) {
        String visible =
                entry.chars()
                        .mapToObj(c -> (c < ' ' || c > '~' ? "\\u%04x" : "%c").formatted(c))
                        .collect(Collectors.joining());
        return new IllegalArgumentException(
                "registry '"
                        + visible
                        + "': expected HOST:PORT, with a host name or an IP address;"
                        + " separate addresses with commas, without quotes");
    }

    public List<Target> given() {
        return given;
    }

    /** Applies a reply to REGISTRIES. Only the list of a current registry removes addresses. */
    synchronized void learn(Target from, Reply reply) {
        String text;
        try {
            text = Names.string(reply.result().rest());
        } catch (ProtocolException | RegfastException refused) {
            return;
        }
        Stream<Target> kept =
                reply.state() == ClusterState.CURRENT ? Stream.empty() : learned.stream();
        Stream<Target> listed =
                text.lines()
                        .flatMap(line -> HostPort.parse(line).stream())
                        .filter(address -> !address.isUnspecified())
                        .map(address -> new Target(address, from.givenHost(), true));
        learned = Stream.concat(kept, listed).distinct().limit(MAX_LEARNED).toList();
    }

    boolean isListed(HostPort address) {
        return learned.stream().anyMatch(target -> target.address().equals(address));
    }

    private Stream<HostPort> addresses() {
        return Stream.concat(given.stream(), learned.stream()).map(Target::address).distinct();
    }

    public int count() {
        return (int) addresses().count();
    }

    /** Returns the addresses that are no names. */
    public List<InetAddress> ips() {
        return addresses().flatMap(address -> address.ip().stream()).toList();
    }

    /** Returns the given registries before the learned ones, which may be unreachable. */
    List<Target> candidates(Connection previous) {
        List<Target> targets = arrange(given, previous);
        targets.addAll(arrange(learned, previous));
        return targets;
    }

    /** Returns the addresses of a host name in the order in which to try them. */
    List<InetAddress> arrangeAddresses(List<InetAddress> ips) {
        return inOrder ? ips : Routes.shufflePreferred(ips);
    }

    private List<Target> arrange(List<Target> targets, Connection previous) {
        List<Target> arranged = new ArrayList<>(targets);
        if (!inOrder) {
            Collections.shuffle(arranged);
        }
        return putLast(arranged, previous);
    }

    /** Puts the registry of the previous connection last. That connection may be null. */
    static List<Target> putLast(List<Target> targets, Connection previous) {
        List<Target> arranged = new ArrayList<>(targets);
        if (previous != null && arranged.remove(previous.target())) {
            arranged.add(previous.target());
        }
        return arranged;
    }
}
