// SPDX-License-Identifier: MIT
package regfast.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.annotation.PreDestroy;
import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.Service;

/** Saves a map while its context closes. The arguments are properties. */
@ImportAutoConfiguration(RegfastAutoConfiguration.class)
public final class Saving implements ServiceCustomizer {
    private final ExclusiveMap<String> rooms =
            new ExclusiveMap<>(text -> text.getBytes(UTF_8), bytes -> new String(bytes, UTF_8));
    private final Map<String, String> saved = new HashMap<>();

    @Override
    public void customize(Service.Builder service) {
        service.exclusive(Exclusive.builder(rooms).secret("a secret of the tests").build());
    }

    @PreDestroy
    void save() {
        rooms.remaining().forEach(entry -> saved.put(entry.key(), entry.value()));
    }

    public static void main(String[] arguments) {
        Saving bean;
        try (var context = SpringApplication.run(Saving.class, arguments)) {
            bean = context.getBean(Saving.class);
            bean.rooms.update("lobby", old -> "alice");
        }
        assertEquals(Map.of("lobby", "alice"), bean.saved);
    }
}
