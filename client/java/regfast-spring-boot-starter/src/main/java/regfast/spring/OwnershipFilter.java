// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.Map;
import java.util.Objects;
import org.springframework.util.ClassUtils;
import regfast.Admission;
import regfast.RegfastException;
import regfast.http.OwnershipGuard;

/** Refuses requests for the keys of other members. It runs just after Spring Security. */
final class OwnershipFilter implements Filter {
    private static final String MVC_GATEWAY =
            "org.springframework.cloud.gateway.server.mvc.handler.ProxyExchange";

    private final RegfastMember member;
    private final String keyHeader;
    private final boolean checksOwnership;
    private volatile OwnershipGuard guard;

    /** At most half of the server's threads may wait for a transfer, which needs a thread too. */
    OwnershipFilter(RegfastMember member, RegfastProperties properties, int serverThreads) {
        this.member = member;
        this.keyHeader = properties.keyHeader();
        // The keys that a gateway sees are those of the services behind it.
        boolean isGateway = ClassUtils.isPresent(MVC_GATEWAY, getClass().getClassLoader());
        this.checksOwnership =
                Objects.requireNonNullElse(properties.member().checkOwnership(), !isGateway);
        if (checksOwnership) {
            member.onEachStart(started -> guard = new OwnershipGuard(started, serverThreads / 2));
        }
    }

    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        if (request.getDispatcherType() == DispatcherType.REQUEST) {
            filter((HttpServletRequest) request, (HttpServletResponse) response, chain);
        } else if (request.getAttribute(AdmittedRequest.ATTRIBUTE)
                instanceof AdmittedRequest admitted) {
            admitted.resume(request, response, chain);
        } else {
            chain.doFilter(request, response);
        }
    }

    private void filter(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        if (!checksOwnership || member.isStandalone()) {
            chain.doFilter(request, response);
            return;
        }
        if (Collections.list(request.getHeaders(keyHeader)).size() > 1) {
            reject(400, "the header " + keyHeader + " is repeated; send it once", response);
            return;
        }
        byte[] key = KeyedRequest.key(request.getHeader(keyHeader));
        if (key == null) {
            chain.doFilter(request, response);
            return;
        }
        OwnershipGuard current = guard;
        boolean isExclusive = current != null && current.member().isExclusive();
        if (isExclusive && rejectsAsExclusive(request, response)) {
            return;
        }
        Admission admission;
        try {
            if (current == null) {
                throw new RegfastException(RegfastException.Code.MISDIRECTED, "not registered yet");
            }
            admission = current.admit(key, request.getMethod(), request::getHeader);
        } catch (RegfastException e) {
            member.refusals().increment();
            response.setHeader(KeyedRequest.REFUSED_METHOD_HEADER, request.getMethod());
            write(OwnershipGuard.refusal(e), response);
            return;
        }
        request.setAttribute(Admission.class.getName(), admission);
        if (isExclusive) {
            new AdmittedRequest(
                            request,
                            response,
                            admission,
                            current.member().service().handoverTimeout())
                    .serve(chain);
            return;
        }
        try (admission) {
            chain.doFilter(request, new AdmittedResponse(response));
        }
    }

    /** Answers a request whose writes could be lost when its key moves, and returns true. */
    private boolean rejectsAsExclusive(HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        // The handler would see ISO 8859-1, and the store would take that string for another key.
        if (request.getHeader(keyHeader).chars().anyMatch(character -> character > 127)) {
            reject(
                    400,
                    "the header " + keyHeader + " is not ASCII; percent-encode the key",
                    response);
            return true;
        }
        if ("websocket".equalsIgnoreCase(request.getHeader("Upgrade"))
                && !ServletConfiguration.isTomcat(request.getServletContext())) {
            reject(
                    501,
                    "a WebSocket with a key needs Tomcat; omit the header, and call Registration.acquire for each message",
                    response);
            return true;
        }
        return false;
    }

    private static void reject(int status, String reason, HttpServletResponse response)
            throws IOException {
        Map<String, String> headers = Map.of("Content-Type", "text/plain");
        write(new OwnershipGuard.Reply(status, headers, "regfast: " + reason + "\n"), response);
    }

    static void write(OwnershipGuard.Reply reply, HttpServletResponse response) throws IOException {
        byte[] body = reply.body().getBytes(StandardCharsets.UTF_8);
        response.setStatus(reply.status());
        reply.headers().forEach(response::setHeader);
        response.setContentLength(body.length);
        response.getOutputStream().write(body);
    }
}
