// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.net.InetAddress;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLSession;
import regfast.internal.HostPort;

/**
 * Checks the name in a certificate as the C library does. JSSE alone also accepts the common name,
 * a partial wildcard, and a wildcard for a whole top-level domain.
 */
final class ServerNames {
    // The types of GeneralName in RFC 5280.
    private static final int DNS_NAME = 2;
    private static final int IP_ADDRESS = 7;

    private ServerNames() {}

    /** Throws unless one of the hosts is a subject alternative name of the peer. */
    static void require(SSLSession session, List<String> hosts) throws SSLException {
        X509Certificate leaf = (X509Certificate) session.getPeerCertificates()[0];
        try {
            Collection<List<?>> names = leaf.getSubjectAlternativeNames();
            for (String host : hosts) {
                if (names != null && names.stream().anyMatch(name -> matches(name, host))) {
                    return;
                }
            }
            throw new CertificateException(
                    "the certificate has no subject alternative name for "
                            + String.join(" or ", hosts));
        } catch (CertificateException e) {
            throw new SSLException(e.getMessage(), e);
        }
    }

    private static boolean matches(List<?> name, String host) {
        int type = (Integer) name.get(0);
        Optional<InetAddress> ip = new HostPort(host, 1).ip();
        if (ip.isPresent()) {
            return type == IP_ADDRESS && ip.equals(new HostPort((String) name.get(1), 1).ip());
        }
        return type == DNS_NAME
                && matchesPattern((String) name.get(1), host.replaceFirst("\\.$", ""));
    }

    private static boolean matchesPattern(String pattern, String host) {
        String domain = host.substring(host.indexOf('.') + 1);
        return pattern.equalsIgnoreCase(host)
                || (domain.contains(".") && pattern.equalsIgnoreCase("*." + domain));
    }
}
