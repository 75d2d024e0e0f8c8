// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Deadline;
import regfast.internal.HostPort;
import regfast.internal.Threads;
import regfast.internal.wire.Op;

/** Connects to the registries of one client. Its lookups, watches and leases share this object. */
public final class Cluster {
    private final Registries registries;
    private final Credentials credentials;
    private final boolean discovery;
    private final Duration timeout;
    private final Threads threads = new Threads();
    private final Map<String, HostName> names = new ConcurrentHashMap<>();

    public Cluster(
            Registries registries, Credentials credentials, boolean discovery, Duration timeout) {
        this.registries = registries;
        this.credentials = credentials;
        this.discovery = discovery;
        this.timeout = timeout;
        credentials.poll(threads);
    }

    public Registries registries() {
        return registries;
    }

    public Credentials credentials() {
        return credentials;
    }

    /** Returns the time limit of a request. */
    public Duration timeout() {
        return timeout;
    }

    /** Closing the threads also closes all connections. */
    public Threads threads() {
        return threads;
    }

    /** Returns a target for each address of a name. An interrupt ends the wait, and stays set. */
    List<Target> resolve(Target target, Deadline deadline) throws IOException {
        // Forget the names of registries that are no longer listed.
        names.keySet()
                .retainAll(
                        registries.candidates(null).stream()
                                .map(known -> known.address().host())
                                .toList());
        HostName name = names.computeIfAbsent(target.address().host(), HostName::new);
        List<InetAddress> ips =
                name.resolve(deadline).stream().limit(Registries.MAX_GIVEN).toList();
        return registries.arrangeAddresses(ips).stream()
                .map(ip -> target.at(HostPort.of(ip, target.address().port())))
                .toList();
    }

    /** Connects to an IP address, and authenticates. An interrupt ends it at once. */
    Connection connect(Target target, Deadline deadline) throws IOException, InterruptedException {
        InetAddress ip = target.address().ip().orElseThrow();
        String token = credentials.token();
        boolean isExposed = !token.isEmpty() && !credentials.usesTls();
        if (isExposed && !ip.isLoopbackAddress()) {
            throw new RegfastException(
                    Code.TLS,
                    "a token is sent in plaintext only to loopback; set caFile or REGFAST_CA");
        }
        Socket socket = SocketChannel.open().socket();
        boolean isUp = false;
        try {
            socket.setTcpNoDelay(true);
            // The JDK lacks TCP_USER_TIMEOUT. Without this, the kernel would still deliver the
            // renewal of a dead process when a partition ends.
            socket.setSoLinger(true, 0);
            socket.connect(new InetSocketAddress(ip, target.address().port()), millis(deadline));
            socket.setSoTimeout(millis(deadline));
            Socket stream =
                    credentials.usesTls() ? credentials.secure(socket, target.givenHost()) : socket;
            socket.setSoTimeout(0);
            Connection connection = new Connection(target, socket);
            connection.start(stream, threads);
            if (!token.isEmpty()) {
                connection.authenticate(token, deadline);
            }
            // Without TLS, nothing would keep the token from going to a forged address.
            if (discovery && !isExposed) {
                connection.subscribe(
                        Op.REGISTRIES, new byte[0], reply -> registries.learn(target, reply));
            }
            isUp = true;
            return connection;
        } finally {
            if (!isUp) {
                socket.close();
            }
        }
    }

    /** A socket takes 0 for no limit. */
    private static int millis(Deadline deadline) {
        return (int) Math.max(deadline.remaining().toMillis(), 1);
    }
}
