// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.ServletRequest;
import java.io.IOException;
import java.nio.channels.SocketChannel;
import org.apache.catalina.connector.Request;
import org.apache.catalina.connector.RequestFacade;
import org.apache.catalina.util.ServerInfo;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.BeansException;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.NullValueInNestedPathException;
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
            if (!field(request, "request", Request.class).isFinished()) {
                socket(request).shutdownInput();
            }
        } catch (IOException e) {
            LOG.debug("Cannot end the body of an overdue request", e);
        }
    }

    /** Ends the response without its last chunk, and returns whether that was possible. */
    static boolean abortResponse(ServletRequest request) {
        try {
            socket(request).shutdownOutput();
            return true;
        } catch (IOException e) {
            LOG.debug("Cannot abort the response to a canceled request", e);
            return false;
        }
    }

    private static SocketChannel socket(ServletRequest request) throws IOException {
        if (!request.getProtocol().startsWith("HTTP/1")) {
            throw new IOException("the request has no socket of its own");
        }
        String path = "request.coyoteRequest.hook.socketWrapper.socket.sc";
        return field(request, path, SocketChannel.class);
    }

    private static <T> T field(ServletRequest request, String path, Class<T> type)
            throws IOException {
        RequestFacade facade = WebUtils.getNativeRequest(request, RequestFacade.class);
        try {
            Object value = new DirectFieldAccessor(facade).getPropertyValue(path);
            if (value == null) {
                throw new IOException("the connection is closed");
            }
            return type.cast(value);
        } catch (NullValueInNestedPathException e) {
            throw new IOException("the request has ended", e);
        } catch (BeansException | ClassCastException e) {
            LOG.warn(
                    "Cannot find the socket of a request in "
                            + ServerInfo.getServerInfo()
                            + ", so a slow client can delay the move of its key. Use the NIO"
                            + " connector of a supported Spring Boot version. Cause: "
                            + e.getMessage());
            throw new IOException(e);
        }
    }
}
