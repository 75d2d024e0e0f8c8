// SPDX-License-Identifier: MIT
package regfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import regfast.internal.KeyText;

/** The library's messages do not show the keys of a header with credentials. */
class HiddenKeysTest {
    @AfterEach
    void showKeys() {
        System.clearProperty("regfast.hide-keys");
    }

    private static void startWith(String header) {
        var source =
                new MapConfigurationPropertySource(
                        Map.of("regfast.registries", "127.0.0.1:1", "regfast.key-header", header));
        new Binder(source).bind("regfast", RegfastProperties.class).get().newClient().close();
    }

    @Test
    void anOrdinaryKeyIsShown() {
        startWith("Regfast-Key");
        assertEquals("alice", KeyText.of("alice"));
    }

    @Test
    void aCredentialIsHashed() {
        for (String header : List.of("authorization", "Cookie", "X-Auth-Token", "X-API-Key")) {
            showKeys();
            startWith(header);
            assertTrue(KeyText.of("alice").matches("hidden-[0-9a-f]{12}"), header);
            assertNotEquals(KeyText.of("alice"), KeyText.of("bob"));
        }
    }
}
