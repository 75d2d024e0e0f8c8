// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.net.DatagramSocket;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;

/** Asks the kernel from which source address it reaches a peer. That sends no packets. */
public final class Routes {
    private Routes() {}

    /** An IPv6 link-local source counts as none, because a member cannot advertise it. */
    public static Optional<InetAddress> sourceToward(InetAddress peer) {
        try (DatagramSocket route = new DatagramSocket()) {
            route.connect(new InetSocketAddress(peer, 9));
            return Optional.of(route.getLocalAddress())
                    .filter(ip -> ip instanceof Inet4Address || !ip.isLinkLocalAddress());
        } catch (IOException | IllegalArgumentException noRoute) {
            return Optional.empty();
        }
    }

    /**
     * Returns the addresses in the preferred network in random order, and then the others. The
     * former have the same source address as the first one that has a route. A member advertises
     * its source address, so chance must not choose among networks.
     */
    static List<InetAddress> shufflePreferred(List<InetAddress> ips) {
        Optional<InetAddress> preferred = Optional.empty();
        List<InetAddress> arranged = new ArrayList<>();
        List<InetAddress> fallbacks = new ArrayList<>();
        for (InetAddress ip : ips) {
            Optional<InetAddress> source = sourceToward(ip);
            preferred = preferred.or(() -> source);
            if (source.isPresent() && source.equals(preferred)) {
                arranged.add(ip);
            } else {
                fallbacks.add(ip);
            }
        }
        Collections.shuffle(arranged);
        arranged.addAll(fallbacks);
        return arranged;
    }
}
