// SPDX-License-Identifier: MIT
package regfast.spring;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import jakarta.servlet.GenericServlet;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.websocket.Session;
import java.io.EOFException;
import java.net.InetAddress;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.catalina.connector.Connector;
import org.apache.catalina.startup.Tomcat;
import org.apache.coyote.http11.Http11Nio2Protocol;
import org.apache.coyote.http11.Http11NioProtocol;
import org.apache.tomcat.websocket.server.WsHttpUpgradeHandler;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.slf4j.LoggerFactory;
import org.springframework.core.NestedExceptionUtils;

/** A real Tomcat has the private fields that the starter reads. */
@Timeout(300)
class TomcatFieldsTest {
    private final Tomcat tomcat = new Tomcat();
    private final CompletableFuture<Void> testEnded = new CompletableFuture<>();
    private final Logger logger = (Logger) LoggerFactory.getLogger(TomcatConnection.class);
    private final ListAppender<ILoggingEvent> warnings = new ListAppender<>();
    private Socket client;

    @BeforeEach
    void recordWarnings() {
        warnings.start();
        logger.setLevel(Level.WARN);
        logger.addAppender(warnings);
    }

    @AfterEach
    void stop() throws Exception {
        logger.detachAppender(warnings);
        testEnded.complete(null);
        if (client != null) {
            client.close();
            tomcat.stop();
            tomcat.destroy();
        }
    }

    /** Returns a request whose body never arrives. Its servlet runs until the test ends. */
    @SuppressWarnings("serial")
    private ServletRequest stalledRequest(Connector connector) throws Exception {
        CompletableFuture<ServletRequest> received = new CompletableFuture<>();
        GenericServlet servlet =
                new GenericServlet() {
                    @Override
                    public void service(ServletRequest request, ServletResponse response) {
                        received.complete(request);
                        testEnded.join();
                    }
                };
        connector.setPort(0);
        connector.setProperty("address", "127.0.0.1");
        // Tomcat keeps its first directory in a system property, so all tests share it.
        tomcat.setBaseDir("target/tomcat");
        tomcat.setSilent(true);
        tomcat.setConnector(connector);
        Tomcat.addServlet(tomcat.addContext("", null), "stalled", servlet).addMapping("/");
        tomcat.start();

        client = new Socket(InetAddress.getLoopbackAddress(), connector.getLocalPort());
        client.setSoTimeout(60_000);
        String head = "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 10\r\n\r\n";
        client.getOutputStream().write(head.getBytes(US_ASCII));
        return received.get();
    }

    @Test
    void anUnfinishedBodyEnds() throws Exception {
        ServletRequest request = stalledRequest(new Connector(new Http11NioProtocol()));
        TomcatConnection.breakReads(request);
        Exception error = assertThrows(Exception.class, () -> request.getInputStream().read());
        assertEquals(
                EOFException.class, NestedExceptionUtils.getMostSpecificCause(error).getClass());
        assertEquals(List.of(), warnings.list);
    }

    @Test
    void aResponseIsAborted() throws Exception {
        ServletRequest request = stalledRequest(new Connector(new Http11NioProtocol()));
        assertTrue(TomcatConnection.abortResponse(request));
        assertEquals(-1, client.getInputStream().read());
        assertEquals(List.of(), warnings.list);
    }

    @Test
    void anUnknownSocketCausesAWarning() throws Exception {
        ServletRequest request = stalledRequest(new Connector(new Http11Nio2Protocol()));
        assertFalse(TomcatConnection.abortResponse(request));
        assertEquals(1, warnings.list.size());
        assertTrue(warnings.list.get(0).getMessage().contains("Use the NIO connector"));
    }

    @Test
    void theHandlerOfAWebSocketHasASession() throws Exception {
        // Reading a field that does not exist would throw an exception.
        assertNull(TomcatWebSocket.sessionOf(new WsHttpUpgradeHandler()));
        Class<?> type = WsHttpUpgradeHandler.class.getDeclaredField("wsSession").getType();
        assertTrue(Session.class.isAssignableFrom(type));
    }
}
