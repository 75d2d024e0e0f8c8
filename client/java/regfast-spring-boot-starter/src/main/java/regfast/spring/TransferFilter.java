// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.FilterConfig;
import jakarta.servlet.ServletContext;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.core.env.Environment;
import regfast.Registration;
import regfast.http.OwnershipGuard;

/**
 * Receives the messages of the exclusive handover. They carry their own proof, and must not pass a
 * login or a parser of forms, so this is the first filter.
 */
final class TransferFilter implements Filter {
    private final Environment environment;
    private volatile ServletContext context;
    private volatile OwnershipGuard guard;

    TransferFilter(RegfastMember member, Environment environment) {
        this.environment = environment;
        member.onEachStart(this::start);
    }

    @Override
    public void init(FilterConfig config) {
        context = config.getServletContext();
    }

    private void start(Registration registration) {
        if (!registration.isExclusive()) {
            return;
        }
        guard = new OwnershipGuard(registration, 0);
        if (ServletConfiguration.isEmbeddedTomcat(context, environment)) {
            TomcatTransfers.install(context, this);
        }
    }

    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        HttpServletRequest http = (HttpServletRequest) request;
        if (!receive(http.getContextPath(), http, (HttpServletResponse) response)) {
            chain.doFilter(request, response);
        }
    }

    /** Returns false unless the request is a message to the endpoint below this prefix. */
    boolean receive(String prefix, HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        OwnershipGuard current = guard;
        if (current == null
                || !current.isTransfer(
                        request.getMethod(), request.getRequestURI().substring(prefix.length()))) {
            return false;
        }
        if (request.isAsyncSupported()) {
            ServletMessage.receive(current, request);
        } else {
            OwnershipFilter.write(current.receive(request.getInputStream()), response);
        }
        return true;
    }
}
