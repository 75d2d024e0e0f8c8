// SPDX-License-Identifier: MIT
package regfast.http;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Map;
import org.junit.jupiter.api.Test;
import regfast.Client;
import regfast.RegfastException;
import regfast.Registration;
import regfast.Service;

class OwnershipGuardTest {
    @Test
    void anOfferOfHttp2OrTlsIsNoStream() {
        assertFalse(OwnershipGuard.isUpgrade(Map.of("Upgrade", "h2c")::get));
        assertFalse(OwnershipGuard.isUpgrade(Map.of("Upgrade", "TLS/1.2")::get));
        assertTrue(OwnershipGuard.isUpgrade(Map.of("Upgrade", "websocket")::get));
    }

    @Test
    void onlyTheResponseToAGetMakesAnEventStream() {
        assertFalse(OwnershipGuard.isUpgrade(Map.of("Accept", "text/event-stream")::get));
        assertTrue(OwnershipGuard.isEventStream("GET", "Text/Event-Stream;charset=utf-8"));
        assertFalse(OwnershipGuard.isEventStream("POST", "text/event-stream"));
        assertFalse(OwnershipGuard.isEventStream("GET", null));
    }

    @Test
    void aMemberWithoutACopyIsUnavailableAndAClosedOneRefuses() {
        try (Client client = Client.builder("127.0.0.1:1").timeout(Duration.ofMillis(50)).build()) {
            Registration member =
                    client.register(Service.builder("web", "a", "127.0.0.1:80").build());
            OwnershipGuard guard = new OwnershipGuard(member, 1);
            assertEquals(503, refusal(guard).status());
            member.leaveNow();
            OwnershipGuard.Reply reply = refusal(guard);
            assertTrue(Route.isRefusal(reply.status(), reply.headers()::get));
        }
    }

    private static OwnershipGuard.Reply refusal(OwnershipGuard guard) {
        return OwnershipGuard.refusal(
                assertThrows(RegfastException.class, () -> guard.admit(new byte[1], name -> null)));
    }
}
