// SPDX-License-Identifier: MIT
package regfast.grpc;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import regfast.Client;

/** The calls themselves are tested with real registries, in tests/system/java. */
class RegfastChannelsTest {
    private final Client client = Client.builder("127.0.0.1:1").build();

    @AfterEach
    void close() {
        client.close();
    }

    private static ManagedChannelBuilder<?> builder(String target) {
        return Grpc.newChannelBuilder(target, InsecureChannelCredentials.create());
    }

    private ManagedChannelBuilder<?> configured(String target) {
        return RegfastChannels.configure(builder(target), client);
    }

    private static String authorityOf(ManagedChannelBuilder<?> builder) {
        ManagedChannel channel = builder.build();
        return channel.shutdownNow().authority();
    }

    private static void assertRefused(String remedy, Executable build) {
        String message = assertThrows(IllegalArgumentException.class, build).getMessage();
        assertTrue(message.contains(remedy), message);
    }

    @Test
    void theGroupIsTheAuthorityAndOtherTargetsKeepTheirResolver() {
        assertEquals("web", authorityOf(configured("regfast:///web")));
        assertEquals("my_svc", authorityOf(configured("regfast:///my_svc")));
        assertEquals(
                "example", authorityOf(configured("regfast:///web").overrideAuthority("example")));
        assertEquals("localhost:80", authorityOf(builder("localhost:80")));
    }

    @Test
    void aMistakeNamesItsRemedy() {
        assertRefused("three slashes", configured("regfast://web")::build);
        assertRefused("RegfastChannels.configure", builder("regfast:///web")::build);
    }
}
