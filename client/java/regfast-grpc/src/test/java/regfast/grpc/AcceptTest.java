// SPDX-License-Identifier: MIT
package regfast.grpc;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import regfast.Accept;
import regfast.Client;
import regfast.Exclusive;
import regfast.Keys;
import regfast.Registration;
import regfast.Service;
import regfast.http.OwnershipGuard;

class AcceptTest {
    private static final class EmptyStore implements Exclusive.Store {
        @Override
        public void pack(Keys keys, Exclusive.Sink sink) {}

        @Override
        public void install(byte[] key, byte[] value) {}

        @Override
        public void drop(Keys keys) {}
    }

    @Test
    void theGuardsOfAnExclusiveMemberRefuseIt() {
        Exclusive exclusive = Exclusive.builder(new EmptyStore()).secret("s".repeat(32)).build();
        Service service = Service.builder("web", "a", "127.0.0.1:80").exclusive(exclusive).build();
        try (Client client = Client.builder("127.0.0.1:1").timeout(Duration.ofMillis(50)).build()) {
            Registration member = client.register(service);
            for (Accept accept : Accept.values()) {
                assertThrows(
                        IllegalArgumentException.class,
                        () -> new OwnershipGuard(member, 1, accept));
                assertThrows(
                        IllegalArgumentException.class,
                        () -> new OwnershipInterceptor(member, (headers, request) -> null, accept));
            }
            member.leaveNow();
        }
    }
}
