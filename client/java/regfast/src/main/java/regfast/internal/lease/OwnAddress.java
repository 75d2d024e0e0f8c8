// SPDX-License-Identifier: MIT
package regfast.internal.lease;

import java.io.IOException;
import java.net.DatagramSocket;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.SocketTimeoutException;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import regfast.internal.Durations;
import regfast.internal.HostPort;
import regfast.internal.net.Connection;
import regfast.internal.net.Registries;
import regfast.internal.net.Routes;

/**
 * Completes the address of a member that has given only its port, by the rules of "An address
 * without a host" in docs/reference/registration.md. For any other address it does nothing.
 */
final class OwnAddress {
    private static final int PROBE_TIMEOUT_MS = 1000;
    private static final int MAX_ADDRESSES = 16;

    /** The list of registries may arrive after the first request, and change the choice. */
    private static final int EARLY_UPDATES = 5;

    private static final List<InetAddress> LOOPBACKS = parse("127.0.0.1", "::1");

    /** Addresses for documentation (RFC 5737, RFC 3849), which only a default route matches. */
    private static final List<InetAddress> REMOTES = parse("192.0.2.1", "2001:db8::1");

    private final HostPort given;
    private final Registries registries;
    private final Lease lease;
    private final Lock lock = new ReentrantLock();
    private final AtomicBoolean mayHaveMoved = new AtomicBoolean();

    private InetAddress source; // of the latest connection to a registry
    private int registryPort;
    private InetAddress preferred;
    private boolean isRouted; // the preferred address is known to lead to a registry
    private volatile InetAddress open; // at which the server has accepted a connection
    private InetAddress loopback; // at which alone it was found, and which is not advertised

    OwnAddress(String given, Registries registries, Lease lease) {
        this.given = HostPort.parse(given).orElseThrow();
        this.registries = registries;
        this.lease = lease;
    }

    private static List<InetAddress> parse(String... ips) {
        return Stream.of(ips).map(ip -> new HostPort(ip, 1).ip().orElseThrow()).toList();
    }

    /** Has the server tried again, because it may listen elsewhere after a restart. */
    void forgetServer() {
        mayHaveMoved.set(true);
    }

    /** Updates the address until the server listens. From then on the renewals do that. */
    void awaitServer() {
        if (!given.isUnspecified()) {
            return;
        }
        try {
            int updates = 0;
            while (open == null || updates <= EARLY_UPDATES) {
                Durations.sleep(
                        Durations.backoff(updates, Duration.ofMillis(100), Duration.ofSeconds(1)));
                updates += update(null) ? 1 : 0;
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /**
     * Sets the address of the lease, and returns false if there has been no connection yet.
     *
     * @param connection one that is about to carry a request, or null
     */
    boolean update(Connection connection) throws InterruptedException {
        if (!given.isUnspecified()) {
            return true;
        }
        lock.lockInterruptibly();
        try {
            if (connection != null) {
                source = connection.localAddress();
                registryPort = connection.target().address().port();
            }
            if (source == null) {
                return false;
            }
            choosePreferred();
            String address = HostPort.of(findServer(), given.port()).toString();
            lease.setAddress(address);
            return true;
        } finally {
            lock.unlock();
        }
    }

    /**
     * Keeps the source address of a connection while the host has it. Instead of loopback it takes
     * the host's address toward the cluster, if other hosts can reach that.
     */
    private void choosePreferred() throws InterruptedException {
        boolean isUsable = preferred != null && !preferred.isLoopbackAddress() && isOwn(preferred);
        if (isUsable && isRouted) {
            return;
        }
        if (!isUsable) {
            preferred = source;
        }
        List<InetAddress> peers = registries.ips().stream().filter(OwnAddress::isPublic).toList();
        isRouted = !source.isLoopbackAddress() || !peers.isEmpty();
        if (!source.isLoopbackAddress() || (isUsable && !isRouted)) {
            return;
        }
        List<InetAddress> own = ownAddresses(peers);
        if (!own.isEmpty() && (isRouted || firstListening(own, registryPort, null) != null)) {
            preferred = own.getFirst();
        }
    }

    /** Returns the first address at which the server listens, or else the preferred one. */
    private InetAddress findServer() throws InterruptedException {
        InetAddress known = mayHaveMoved.getAndSet(false) ? null : open;
        if (preferred.equals(known)) {
            return preferred;
        }
        List<InetAddress> candidates = new ArrayList<>(ownAddresses(List.of()));
        if (preferred.isLoopbackAddress()) { // other hosts would take these for their own
            candidates.addAll(0, LOOPBACKS);
        }
        candidates.add(0, preferred);
        known = firstListening(candidates, given.port(), known);
        InetAddress local = null;
        if (known == null && !preferred.isLoopbackAddress()) {
            local = loopback != null ? loopback : firstListening(LOOPBACKS, given.port(), null);
        }
        boolean isNewOnLoopback = local != null && loopback == null;
        if (known != null || isNewOnLoopback) {
            // It may have begun to listen after a better address had refused.
            known = firstListening(candidates, given.port(), known);
        }
        loopback = known == null ? local : null;
        if (known == null && isNewOnLoopback) {
            lease.warn(
                    "has a server that listens only on loopback, which other hosts cannot reach: let it listen at "
                            + HostPort.of(preferred, given.port())
                            + ", or set the member's address to "
                            + HostPort.of(local, given.port())
                            + " if all its clients are on this host");
        }
        open = known;
        return known != null ? known : preferred;
    }

    /** Does not try the known address again, so that the server sees only one connection. */
    private static InetAddress firstListening(List<InetAddress> ips, int port, InetAddress known)
            throws InterruptedException {
        for (InetAddress ip : ips) {
            if (ip.equals(known) || listens(ip, port)) {
                return ip;
            }
        }
        return null;
    }

    /** Counts silence as a server whose accept queue is full. A closed port refuses at once. */
    private static boolean listens(InetAddress ip, int port) throws InterruptedException {
        try (SocketChannel probe = SocketChannel.open()) {
            probe.socket().connect(new InetSocketAddress(ip, port), PROBE_TIMEOUT_MS);
            return true;
        } catch (SocketTimeoutException e) {
            return true;
        } catch (IOException | IllegalArgumentException refusedOrWithoutIpv6) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            return false;
        }
    }

    /** Returns whether another host can use an address. */
    private static boolean isPublic(InetAddress ip) {
        boolean needsScope = ip.isLinkLocalAddress() && !(ip instanceof Inet4Address);
        return !ip.isLoopbackAddress() && !ip.isAnyLocalAddress() && !needsScope;
    }

    /**
     * Returns whether this host has an address, which is then the source of the route to itself.
     * Binding alone proves nothing, because of ip_nonlocal_bind. It serves to select a secondary
     * IPv4 address, and in IPv6 it would turn off the check of the source.
     */
    private static boolean isOwn(InetAddress ip) {
        try (DatagramSocket probe = new DatagramSocket(0, ip instanceof Inet4Address ? ip : null)) {
            probe.connect(new InetSocketAddress(ip, 9));
            return probe.getLocalAddress().equals(ip);
        } catch (IOException e) {
            return false;
        }
    }

    /**
     * Returns the public addresses of this host: the sources of the routes to the peers and of the
     * default routes, and then those of the interfaces, with IPv4 first. It sends no packets.
     */
    private static List<InetAddress> ownAddresses(List<InetAddress> peers) {
        Stream<InetAddress> routed =
                Stream.concat(peers.stream(), REMOTES.stream())
                        .flatMap(peer -> Routes.sourceToward(peer).stream());
        return Stream.concat(routed, assignedAddresses().stream())
                .filter(OwnAddress::isPublic)
                .distinct()
                .limit(MAX_ADDRESSES)
                .toList();
    }

    private static List<InetAddress> assignedAddresses() {
        List<InetAddress> assigned = new ArrayList<>();
        try {
            List<NetworkInterface> interfaces =
                    NetworkInterface.networkInterfaces()
                            .sorted(Comparator.comparingInt(NetworkInterface::getIndex))
                            .toList();
            for (NetworkInterface each : interfaces) {
                if (each.isUp()) { // unlike a bridge without containers
                    List<InetAddress> ips = Collections.list(each.getInetAddresses());
                    Collections.reverse(ips); // the JDK lists the primary address last
                    assigned.addAll(ips);
                }
            }
        } catch (IOException e) {
            // The routes must suffice.
        }
        assigned.sort(Comparator.comparingInt(ip -> ip.getAddress().length));
        return assigned;
    }
}
