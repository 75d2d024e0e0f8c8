// SPDX-License-Identifier: MIT
package regfast.internal;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A network address. Unlike {@link java.net.URI} it accepts an empty host, and names with an
 * underscore.
 *
 * @param host a name or an IP address, without brackets; may be empty
 * @param port from 1 to 65535
 */
public record HostPort(String host, int port) {
    private static final Pattern FORM =
            Pattern.compile("(?:\\[([^\\[\\]\\s/]+)]|([^\\[\\]\\s/:]*)):([0-9]{1,5})");
    private static final Pattern IPV4 =
            Pattern.compile("(?:(?:25[0-5]|2[0-4][0-9]|1?[0-9]?[0-9])(?:\\.(?!$)|$)){4}");
    private static final Pattern NAME =
            Pattern.compile("(?!-)(?=.{1,253}\\.?$)(?:[\\w-]{1,63}(?:\\.|$))+");

    /** Parses {@code HOST:PORT}, in which an IPv6 address has brackets. */
    public static Optional<HostPort> parse(String text) {
        Matcher form = FORM.matcher(text);
        if (!form.matches()) {
            return Optional.empty();
        }
        String host = form.group(1) != null ? form.group(1) : form.group(2);
        int port = Integer.parseInt(form.group(3));
        return port < 1 || port > 65535 ? Optional.empty() : Optional.of(new HostPort(host, port));
    }

    /** Writes an IPv6 address in the short form of RFC 5952, as the registries do. */
    public static HostPort of(InetAddress ip, int port) {
        String text = ip.getHostAddress();
        if (!text.contains(":")) {
            return new HostPort(text, port);
        }
        if (!ip.isLinkLocalAddress()) {
            text = text.replaceFirst("%.*", "");
        }
        String padded = ":" + text + ":";
        for (int zeros = 8; zeros >= 2; zeros--) {
            String run = ":" + "0:".repeat(zeros);
            if (padded.contains(run)) {
                String shortened = padded.replaceFirst(run, "::");
                return new HostPort(shortened.replaceAll("^:(?!:)|(?<!:):$", ""), port);
            }
        }
        return new HostPort(text, port);
    }

    /** Returns the host if it is an IP address. It asks no name server. */
    public Optional<InetAddress> ip() {
        boolean isIpv6 = host.contains(":");
        if (!isIpv6 && !IPV4.matcher(host).matches()) {
            return Optional.empty();
        }
        try {
            return Optional.of(InetAddress.getAllByName(isIpv6 ? "[" + host + "]" : host)[0]);
        } catch (UnknownHostException invalid) {
            return Optional.empty();
        }
    }

    /** Returns whether the host has the form of a DNS name, in which underscores are allowed. */
    public boolean hasName() {
        return NAME.matcher(host).matches();
    }

    /** Returns whether the host is missing, or stands for all interfaces. */
    public boolean isUnspecified() {
        return host.isEmpty() || ip().filter(InetAddress::isAnyLocalAddress).isPresent();
    }

    @Override
    public String toString() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
