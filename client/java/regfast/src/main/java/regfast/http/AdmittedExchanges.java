// SPDX-License-Identifier: MIT
package regfast.http;

import com.sun.net.httpserver.Headers;
import com.sun.net.httpserver.HttpContext;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpPrincipal;
import com.sun.net.httpserver.HttpsExchange;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetSocketAddress;
import java.net.URI;
import javax.net.ssl.SSLSession;

/**
 * Shows an exchange to its handler through an {@link ExchangeView}. The JDK's server has no hook
 * for a response's headers. Handlers recognize TLS by the class of the exchange, so each of its two
 * classes needs a wrapper.
 */
final class AdmittedExchanges {
    private AdmittedExchanges() {}

    static HttpExchange wrap(HttpExchange exchange, ExchangeView request) {
        return exchange instanceof HttpsExchange secure
                ? new Secure(secure, request)
                : new Plain(exchange, request);
    }

    private static final class Plain extends HttpExchange {
        private final HttpExchange exchange;
        private final ExchangeView request;

        Plain(HttpExchange exchange, ExchangeView request) {
            this.exchange = exchange;
            this.request = request;
        }

        @Override
        public void sendResponseHeaders(int status, long length) throws IOException {
            request.sendHeaders(status, length);
        }

        @Override
        public Headers getRequestHeaders() {
            return request.requestHeaders();
        }

        @Override
        public Headers getResponseHeaders() {
            return exchange.getResponseHeaders();
        }

        @Override
        public URI getRequestURI() {
            return exchange.getRequestURI();
        }

        @Override
        public String getRequestMethod() {
            return exchange.getRequestMethod();
        }

        @Override
        public HttpContext getHttpContext() {
            return exchange.getHttpContext();
        }

        @Override
        public void close() {
            request.close();
        }

        @Override
        public InputStream getRequestBody() {
            return exchange.getRequestBody();
        }

        @Override
        public OutputStream getResponseBody() {
            return request.responseBody();
        }

        @Override
        public InetSocketAddress getRemoteAddress() {
            return exchange.getRemoteAddress();
        }

        @Override
        public int getResponseCode() {
            return exchange.getResponseCode();
        }

        @Override
        public InetSocketAddress getLocalAddress() {
            return exchange.getLocalAddress();
        }

        @Override
        public String getProtocol() {
            return exchange.getProtocol();
        }

        @Override
        public Object getAttribute(String name) {
            return request.attribute(name);
        }

        @Override
        public void setAttribute(String name, Object value) {
            exchange.setAttribute(name, value);
        }

        @Override
        public void setStreams(InputStream in, OutputStream out) {
            exchange.setStreams(in, out);
        }

        @Override
        public HttpPrincipal getPrincipal() {
            return exchange.getPrincipal();
        }
    }

    private static final class Secure extends HttpsExchange {
        private final HttpsExchange exchange;
        private final ExchangeView request;

        Secure(HttpsExchange exchange, ExchangeView request) {
            this.exchange = exchange;
            this.request = request;
        }

        @Override
        public void sendResponseHeaders(int status, long length) throws IOException {
            request.sendHeaders(status, length);
        }

        @Override
        public SSLSession getSSLSession() {
            return exchange.getSSLSession();
        }

        @Override
        public Headers getRequestHeaders() {
            return request.requestHeaders();
        }

        @Override
        public Headers getResponseHeaders() {
            return exchange.getResponseHeaders();
        }

        @Override
        public URI getRequestURI() {
            return exchange.getRequestURI();
        }

        @Override
        public String getRequestMethod() {
            return exchange.getRequestMethod();
        }

        @Override
        public HttpContext getHttpContext() {
            return exchange.getHttpContext();
        }

        @Override
        public void close() {
            request.close();
        }

        @Override
        public InputStream getRequestBody() {
            return exchange.getRequestBody();
        }

        @Override
        public OutputStream getResponseBody() {
            return request.responseBody();
        }

        @Override
        public InetSocketAddress getRemoteAddress() {
            return exchange.getRemoteAddress();
        }

        @Override
        public int getResponseCode() {
            return exchange.getResponseCode();
        }

        @Override
        public InetSocketAddress getLocalAddress() {
            return exchange.getLocalAddress();
        }

        @Override
        public String getProtocol() {
            return exchange.getProtocol();
        }

        @Override
        public Object getAttribute(String name) {
            return request.attribute(name);
        }

        @Override
        public void setAttribute(String name, Object value) {
            exchange.setAttribute(name, value);
        }

        @Override
        public void setStreams(InputStream in, OutputStream out) {
            exchange.setStreams(in, out);
        }

        @Override
        public HttpPrincipal getPrincipal() {
            return exchange.getPrincipal();
        }
    }
}
