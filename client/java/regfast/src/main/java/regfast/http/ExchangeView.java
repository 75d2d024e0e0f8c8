// SPDX-License-Identifier: MIT
package regfast.http;

import com.sun.net.httpserver.Headers;
import com.sun.net.httpserver.HttpExchange;
import java.io.IOException;
import java.io.OutputStream;
import regfast.MemberName;

/**
 * The parts of an exchange that {@link AdmittedExchanges} replaces. This class only hides the
 * member's name, which a handler could pass on to another service. The JDK's headers are read-only.
 */
class ExchangeView {
    final HttpExchange exchange;
    private final Headers requestHeaders = new Headers();

    ExchangeView(HttpExchange exchange) {
        this.exchange = exchange;
        requestHeaders.putAll(exchange.getRequestHeaders());
        requestHeaders.remove(MemberName.HEADER);
    }

    Headers requestHeaders() {
        return requestHeaders;
    }

    Object attribute(String name) {
        return exchange.getAttribute(name);
    }

    void sendHeaders(int status, long length) throws IOException {
        exchange.sendResponseHeaders(status, length);
    }

    OutputStream responseBody() {
        return exchange.getResponseBody();
    }

    void close() {
        exchange.close();
    }
}
