// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import regfast.MemberName;
import regfast.http.OwnershipGuard;

/**
 * Refuses requests that are meant for another member. It precedes the application's filters, whose
 * replies to such a request would not let the client repeat it.
 */
record MemberNameFilter(RegfastMember member) implements Filter {
    @Override
    public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        HttpServletRequest http = (HttpServletRequest) request;
        List<String> names = Collections.list(http.getHeaders(MemberName.HEADER));
        if (names.isEmpty()) {
            chain.doFilter(request, response);
            return;
        }
        // A standalone application may have been registered from outside, under any name.
        if (member.isStandalone() || MemberName.isAccepted(names.getLast(), ownName())) {
            chain.doFilter(new WithoutName(http), response);
            return;
        }
        HttpServletResponse refusal = (HttpServletResponse) response;
        member.refusals().increment();
        refusal.setHeader(KeyedRequest.REFUSED_METHOD_HEADER, http.getMethod());
        OwnershipFilter.write(OwnershipGuard.refusalOfName(), refusal);
    }

    /** The server starts before the registration, and may get the requests of a predecessor. */
    private String ownName() {
        return member.registration()
                .map(MemberName::of)
                .orElseGet(() -> member.instance().current().name());
    }

    /** Hides the name, which the application could pass on to another service. */
    private static final class WithoutName extends HttpServletRequestWrapper {
        WithoutName(HttpServletRequest request) {
            super(request);
        }

        private static boolean isHidden(String header) {
            return MemberName.HEADER.equalsIgnoreCase(header);
        }

        @Override
        public String getHeader(String header) {
            return isHidden(header) ? null : super.getHeader(header);
        }

        @Override
        public Enumeration<String> getHeaders(String header) {
            return isHidden(header) ? Collections.emptyEnumeration() : super.getHeaders(header);
        }

        @Override
        public Enumeration<String> getHeaderNames() {
            List<String> headers = Collections.list(super.getHeaderNames());
            headers.removeIf(WithoutName::isHidden);
            return Collections.enumeration(headers);
        }
    }
}
