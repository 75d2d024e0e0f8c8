// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import regfast.internal.Deadline;

/**
 * The addresses of a registry's host name. It has at most one lookup, which outlives the attempt
 * that has started it. While that is slow, or if it fails, the last addresses are used.
 */
final class HostName {
    /** After this time at the latest, a lookup counts as slow. */
    private static final Duration MAX_WAIT = Duration.ofMillis(500);

    private record Lookup(FutureTask<Void> task, Deadline slow) {}

    private final String host;
    private volatile List<InetAddress> addresses = List.of();
    private Lookup latest;

    HostName(String host) {
        this.host = host;
    }

    /** Returns at least one address. */
    List<InetAddress> resolve(Deadline deadline) throws IOException {
        Lookup lookup = refresh();
        Deadline end = deadline;
        if (!addresses.isEmpty()) {
            end = lookup.slow().orEarlier(Deadline.after(deadline.remaining().dividedBy(4)));
        }
        try {
            lookup.task().get(end.remainingNanos(), TimeUnit.NANOSECONDS);
        } catch (ExecutionException e) {
            if (addresses.isEmpty()) {
                throw new IOException("cannot resolve " + e.getCause().getMessage(), e.getCause());
            }
        } catch (TimeoutException | InterruptedException e) {
            if (e instanceof InterruptedException) {
                // A search interrupts its attempts when its own time is over, and reports this
                // error.
                Thread.currentThread().interrupt();
            }
            if (addresses.isEmpty()) {
                throw new UnknownHostException(
                        "cannot resolve "
                                + host
                                + " in time; check the DNS servers, raise the timeout,"
                                + " or use an IP address");
            }
        }
        return addresses;
    }

    /**
     * The JDK's resolver cannot be interrupted, so closing the client does not wait for this
     * thread.
     */
    private synchronized Lookup refresh() {
        if (latest == null || latest.task().isDone()) {
            FutureTask<Void> task = new FutureTask<>(this::lookUp);
            Thread thread = new Thread(null, task, "regfast-dns", 0, false);
            thread.setDaemon(true);
            thread.start();
            latest = new Lookup(task, Deadline.after(MAX_WAIT));
        }
        return latest;
    }

    private Void lookUp() throws UnknownHostException {
        addresses = List.of(InetAddress.getAllByName(host));
        return null;
    }
}
