// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.ServletRequest;
import java.io.IOException;
import java.nio.channels.SocketChannel;
import org.apache.catalina.connector.Request;
import org.apache.catalina.connector.RequestFacade;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.BeansException;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.web.util.WebUtils;

/**
 * Breaks the blocked reads and writes of an HTTP/1 request, which in Tomcat ignore interrupts. No
 * API leads to the socket, so this reads fields. If that fails, the server's timeouts remain.
 */
final class TomcatConnection {
    private static final Log LOG = LogFactory.getLog(TomcatConnection.class);

    private TomcatConnection() {}

    /** Ends an unfinished request body. The response can still be sent. */
    static void breakReads(ServletRequest request) {
        try {
            if (!((Request) field(request, "request")).isFinished()) {
                socket(request).shutdownInput();
            }
        } catch (IOException | BeansException e) {
            LOG.debug("Cannot end the body of an overdue request", e);
        }
    }

    /** Ends the response without its last chunk, and returns whether that was possible. */
    static boolean abortResponse(ServletRequest request) {
        try {
            socket(request).shutdownOutput();
            return true;
        } catch (IOException | BeansException e) {
            LOG.debug("Cannot abort the response to a canceled request", e);
            return false;
        }
    }

    private static SocketChannel socket(ServletRequest request) throws IOException {
        if (request.getProtocol().startsWith("HTTP/1")
                && field(request, "request.coyoteRequest.hook.socketWrapper.socket.sc")
                        instanceof SocketChannel socket) {
            return socket;
        }
        throw new IOException("the request has no socket of its own");
    }

    private static Object field(ServletRequest request, String path) {
        RequestFacade facade = WebUtils.getNativeRequest(request, RequestFacade.class);
        return new DirectFieldAccessor(facade).getPropertyValue(path);
    }
}
