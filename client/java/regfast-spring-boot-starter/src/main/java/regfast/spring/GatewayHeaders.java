// SPDX-License-Identifier: MIT
package regfast.spring;

import java.net.URI;
import org.springframework.http.HttpHeaders;
import regfast.MemberName;

/** Names the member in the requests of both gateways. */
final class GatewayHeaders {
    private GatewayHeaders() {}

    /**
     * Returns a copy without any name that the visitor has sent.
     *
     * @param chosen the balancer's last choice, or null. It is named only if it is the target,
     *     because a fallback may have led the request to another route since then.
     */
    static HttpHeaders withName(HttpHeaders headers, Object chosen, URI target) {
        HttpHeaders copy = new HttpHeaders();
        headers.forEach((header, values) -> {
            if (!MemberName.HEADER.equalsIgnoreCase(header)) {
                copy.addAll(header, values);
            }
        });
        if (chosen instanceof MemberInstance member
                && (member.getHost() + ":" + member.getPort()).equals(target.getRawAuthority())) {
            copy.set(MemberName.HEADER, member.name());
        }
        return copy;
    }
}
