// SPDX-License-Identifier: MIT
package regfast.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.cloud.commons.util.InetUtils;
import org.springframework.cloud.commons.util.InetUtilsProperties;
import org.springframework.core.env.Environment;

/** The name of this host, and its address by Spring Cloud's properties. */
final class LocalHost {
    private static final Log LOG = LogFactory.getLog(LocalHost.class);

    private LocalHost() {}

    static String name() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            return kernelName(e);
        }
    }

    /** The JDK does not reveal a host name that has no address, but Linux does. */
    private static String kernelName(UnknownHostException cause) {
        try {
            return Files.readString(Path.of("/proc/sys/kernel/hostname")).strip();
        } catch (IOException _) {
            throw RegfastProperties.invalid(
                    "regfast.member.id",
                    "",
                    "set it, because the name of this host is unknown: " + cause.getMessage());
        }
    }

    /** Returns nothing unless spring.cloud.inetutils restricts the choice. */
    static Optional<String> preferredAddress(Environment environment) {
        InetUtilsProperties properties =
                Binder.get(environment)
                        .bindOrCreate(InetUtilsProperties.PREFIX, InetUtilsProperties.class);
        List<String> networks = properties.getPreferredNetworks();
        if (networks.isEmpty()
                && properties.getIgnoredInterfaces().isEmpty()
                && !properties.isUseOnlySiteLocalInterfaces()) {
            return Optional.empty();
        }
        // Without a match, InetUtils returns the address of the host's name.
        try (InetUtils utils = new InetUtils(properties)) {
            InetAddress found = utils.findFirstNonLoopbackAddress();
            if (found != null
                    && !found.isLoopbackAddress()
                    && isIn(networks, found.getHostAddress())) {
                return Optional.of(found.getHostAddress());
            }
        }
        LOG.warn(
                "No address of this host fits spring.cloud.inetutils, whose preferred-networks are "
                        + networks
                        + "; advertising the address toward the registries");
        return Optional.empty();
    }

    private static boolean isIn(List<String> networks, String ip) {
        return networks.isEmpty()
                || networks.stream()
                        .anyMatch(network -> ip.startsWith(network) || ip.matches(network));
    }
}
