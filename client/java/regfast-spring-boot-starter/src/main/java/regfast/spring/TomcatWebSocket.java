// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpUpgradeHandler;
import jakarta.servlet.http.WebConnection;
import jakarta.websocket.CloseReason;
import jakarta.websocket.Session;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import org.apache.coyote.http11.upgrade.InternalHttpUpgradeHandler;
import org.apache.coyote.http11.upgrade.UpgradeInfo;
import org.apache.tomcat.util.net.AbstractEndpoint.Handler.SocketState;
import org.apache.tomcat.util.net.SSLSupport;
import org.apache.tomcat.util.net.SocketEvent;
import org.apache.tomcat.util.net.SocketWrapperBase;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.DirectFieldAccessor;
import regfast.Admission;

/**
 * Keeps the key of a WebSocket, and closes the WebSocket when the key has to move. It wraps
 * Tomcat's handler of the connection, and so covers every API above that. This class is public only
 * because Tomcat creates it by reflection.
 */
public final class TomcatWebSocket implements InternalHttpUpgradeHandler {
    private static final Executor NEXT_CHECK =
            CompletableFuture.delayedExecutor(10, TimeUnit.SECONDS, Runnable::run);

    private InternalHttpUpgradeHandler handler;
    private Admission admission;
    private volatile SocketWrapperBase<?> socket;

    /** Is called by Tomcat. */
    public TomcatWebSocket() {}

    static HttpServletRequest intercept(HttpServletRequest request, Admission admission) {
        if (!"websocket".equalsIgnoreCase(request.getHeader("Upgrade"))) {
            return request;
        }
        return new HttpServletRequestWrapper(request) {
            @Override
            public <T extends HttpUpgradeHandler> T upgrade(Class<T> type)
                    throws IOException, ServletException {
                T handler = BeanUtils.instantiateClass(type);
                super.upgrade(TomcatWebSocket.class)
                        .wrap((InternalHttpUpgradeHandler) handler, admission.retain());
                return handler;
            }
        };
    }

    private void wrap(InternalHttpUpgradeHandler wrapped, Admission retained) {
        handler = wrapped;
        admission = retained;
        NEXT_CHECK.execute(this::releaseIfClosed);
    }

    /**
     * Tomcat does not call destroy after a failed handshake, or if another thread closes the
     * socket.
     */
    private void releaseIfClosed() {
        if (socket == null || socket.isClosed()) {
            admission.close();
        } else {
            NEXT_CHECK.execute(this::releaseIfClosed);
        }
    }

    @Override
    public void init(WebConnection connection) {
        KeyedWork work = new KeyedWork(admission.retain(), new KeyedWork.Scope());
        try (work) {
            handler.init(connection);
        }
        admission.onKeyMoved(this::close);
        admission.onOverdue(socket::close); // a client that does not read blocks the close frame
    }

    @Override
    public SocketState upgradeDispatch(SocketEvent event) {
        KeyedWork work = beginWork();
        if (work == null) {
            return SocketState.CLOSED;
        }
        try (work) {
            return handler.upgradeDispatch(event);
        }
    }

    /** Returns null if the key has been released. */
    private KeyedWork beginWork() {
        try {
            return new KeyedWork(admission.retain(), new KeyedWork.Scope());
        } catch (IllegalStateException released) {
            return null;
        }
    }

    private void close() {
        // The application's callback may still use the key when the client has already gone.
        KeyedWork work = beginWork();
        if (work == null) {
            return;
        }
        try (work) {
            Session session = sessionOf(handler);
            session.close(
                    new CloseReason(
                            CloseReason.CloseCodes.SERVICE_RESTART,
                            "the key is moving to another member"));
        } catch (IOException broken) {
            // The client sees an abnormal closure instead.
        } finally {
            socket.close();
            admission.close();
        }
    }

    /** Tomcat's handler has no getter for its session. */
    static Session sessionOf(HttpUpgradeHandler handler) {
        return (Session) new DirectFieldAccessor(handler).getPropertyValue("wsSession");
    }

    @Override
    public void destroy() {
        try {
            handler.destroy();
        } finally {
            admission.close();
        }
    }

    @Override
    public void setSocketWrapper(SocketWrapperBase<?> wrapper) {
        socket = wrapper;
        handler.setSocketWrapper(wrapper);
    }

    @Override
    public void setSslSupport(SSLSupport support) {
        handler.setSslSupport(support);
    }

    @Override
    public void timeoutAsync(long now) {
        handler.timeoutAsync(now);
    }

    @Override
    public void pause() {
        handler.pause();
    }

    @Override
    public UpgradeInfo getUpgradeInfo() {
        return handler.getUpgradeInfo();
    }
}
