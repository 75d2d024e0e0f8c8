// SPDX-License-Identifier: MIT
package example;

import java.io.IOException;
import org.springframework.context.annotation.Configuration;
import org.springframework.web.socket.CloseStatus;
import org.springframework.web.socket.TextMessage;
import org.springframework.web.socket.WebSocketSession;
import org.springframework.web.socket.config.annotation.EnableWebSocket;
import org.springframework.web.socket.config.annotation.WebSocketConfigurer;
import org.springframework.web.socket.config.annotation.WebSocketHandlerRegistry;
import org.springframework.web.socket.handler.TextWebSocketHandler;

/** Writes once for each message of a WebSocket, and once when it is closed. */
@Configuration(proxyBeanMethods = false)
@EnableWebSocket
class Sockets extends TextWebSocketHandler implements WebSocketConfigurer {
    private final Journal journal;

    Sockets(Journal journal) {
        this.journal = journal;
    }

    @Override
    public void registerWebSocketHandlers(WebSocketHandlerRegistry registry) {
        registry.addHandler(this, "/socket");
    }

    @Override
    protected void handleTextMessage(WebSocketSession session, TextMessage message)
            throws IOException {
        String key = keyOf(session);
        boolean isSlow = message.getPayload().equals("slow");
        session.sendMessage(
                new TextMessage(isSlow ? journal.writeSlowly(key) : journal.write(key)));
    }

    @Override
    public void afterConnectionClosed(WebSocketSession session, CloseStatus status) {
        journal.writeSlowly(keyOf(session));
    }

    private static String keyOf(WebSocketSession session) {
        return session.getHandshakeHeaders().getFirst("Regfast-Key");
    }
}
