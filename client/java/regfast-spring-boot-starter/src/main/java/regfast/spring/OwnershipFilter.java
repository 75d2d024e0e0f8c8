// SPDX-License-Identifier: MIT
package regfast.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.servlet.AsyncContext;
import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.io.IOException;
import java.util.Objects;
import java.util.concurrent.atomic.LongAdder;
import org.springframework.core.Ordered;
import org.springframework.util.ClassUtils;
import regfast.Admission;
import regfast.RegfastException;
import regfast.Registration;
import regfast.http.OwnershipGuard;

/** Refuses requests for the keys of other members, and receives the transfers of a handover. */
final class OwnershipFilter implements Filter, Ordered {
    private static final String MVC_GATEWAY =
            "org.springframework.cloud.gateway.server.mvc.handler.ProxyExchange";

    private final RegfastProperties properties;
    private final boolean checksOwnership;
    private final LongAdder refusals;
    private volatile OwnershipGuard guard;

    /** At most half of the server's threads may wait for a transfer, which needs a thread too. */
    OwnershipFilter(RegfastMember member, RegfastProperties properties, int serverThreads) {
        this.properties = properties;
        this.refusals = member.refusals();
        // The keys that a gateway sees are those of the services behind it.
        boolean isGateway = ClassUtils.isPresent(MVC_GATEWAY, getClass().getClassLoader());
        this.checksOwnership =
                Objects.requireNonNullElse(properties.member().checkOwnership(), !isGateway);
        var unused = member.started().thenAccept(started -> startGuard(started, serverThreads / 2));
    }

    private void startGuard(Registration registration, int maxWaiting) {
        if (checksOwnership || registration.isExclusive()) {
            guard = new OwnershipGuard(registration, maxWaiting);
        }
    }

    /** Transfers carry their own proof, and must not pass Spring Security or a parser of forms. */
    @Override
    public int getOrder() {
        return Ordered.HIGHEST_PRECEDENCE + 10;
    }

    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        filter((HttpServletRequest) request, (HttpServletResponse) response, chain);
    }

    private void filter(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        OwnershipGuard current = guard;
        String path = request.getRequestURI().substring(request.getContextPath().length());
        if (current != null && current.isTransfer(request.getMethod(), path)) {
            receive(current, request, response);
            return;
        }
        byte[] key = KeyedRequest.key(request.getHeader(properties.keyHeader()));
        if (key == null || !checksOwnership) {
            chain.doFilter(request, response);
            return;
        }
        Admission admission;
        try {
            if (current == null) {
                throw new RegfastException(RegfastException.Code.MISDIRECTED, "not registered yet");
            }
            admission = current.admit(key, request::getHeader);
        } catch (RegfastException e) {
            refusals.increment();
            response.setHeader(KeyedRequest.REFUSED_METHOD_HEADER, request.getMethod());
            write(OwnershipGuard.refusal(e), response);
            return;
        }
        try {
            request.setAttribute(Admission.class.getName(), admission);
            chain.doFilter(request, new AdmittedResponse(response));
        } finally {
            release(admission, request);
        }
    }

    private static void receive(
            OwnershipGuard guard, HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        if (request.isAsyncSupported()) {
            ServletMessage.receive(guard, request);
        } else {
            write(guard.receive(request.getInputStream()), response);
        }
    }

    private static void release(Admission admission, HttpServletRequest request) {
        if (!request.isAsyncStarted()) {
            admission.close();
            return;
        }
        AsyncContext async = request.getAsyncContext();
        async.addListener(new Release(admission));
        // Any other request would end with an empty 200, as if it had succeeded.
        if (Objects.toString(request.getHeader("Accept"), "").contains("text/event-stream")) {
            admission.onKeyMoved(async::complete);
        }
    }

    static void write(OwnershipGuard.Reply reply, HttpServletResponse response) throws IOException {
        byte[] body = reply.body().getBytes(UTF_8);
        response.setStatus(reply.status());
        reply.headers().forEach(response::setHeader);
        response.setContentLength(body.length);
        response.getOutputStream().write(body);
    }

    /** Never looks like a refusal, even if the handler relays one from another service. */
    private static final class AdmittedResponse extends HttpServletResponseWrapper {
        AdmittedResponse(HttpServletResponse response) {
            super(response);
        }

        private static boolean isAllowed(String name) {
            return !OwnershipGuard.MISDIRECTED_HEADER.equalsIgnoreCase(name);
        }

        @Override
        public void setHeader(String name, String value) {
            if (isAllowed(name)) {
                super.setHeader(name, value);
            }
        }

        @Override
        public void addHeader(String name, String value) {
            if (isAllowed(name)) {
                super.addHeader(name, value);
            }
        }

        @Override
        public void setIntHeader(String name, int value) {
            if (isAllowed(name)) {
                super.setIntHeader(name, value);
            }
        }

        @Override
        public void addIntHeader(String name, int value) {
            if (isAllowed(name)) {
                super.addIntHeader(name, value);
            }
        }
    }

    /** Ends the admission of an asynchronous request. */
    private record Release(Admission admission) implements AsyncListener {
        @Override
        public void onComplete(AsyncEvent event) {
            admission.close();
        }

        @Override
        public void onStartAsync(AsyncEvent event) {
            event.getAsyncContext().addListener(this); // each cycle forgets its listeners
        }

        @Override
        public void onTimeout(AsyncEvent event) {}

        @Override
        public void onError(AsyncEvent event) {}
    }
}
