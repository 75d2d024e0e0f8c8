// SPDX-License-Identifier: MIT
package regfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ApplicationContextException;
import org.springframework.context.ConfigurableApplicationContext;
import regfast.Exclusive;
import regfast.ExclusiveMap;
import regfast.Service;

/** Restarts a context with a new map, and then with a used one. The arguments are properties. */
@ImportAutoConfiguration(RegfastAutoConfiguration.class)
public final class Restarts implements ServiceCustomizer {
    private ExclusiveMap<byte[]> map = newMap();

    private static ExclusiveMap<byte[]> newMap() {
        return new ExclusiveMap<>(bytes -> bytes, bytes -> bytes);
    }

    @Override
    public void customize(Service.Builder service) {
        service.exclusive(Exclusive.builder(map).secret("a secret of the tests").build());
    }

    public static void main(String[] arguments) {
        try (var context = SpringApplication.run(Restarts.class, arguments)) {
            context.getBean(Restarts.class).restartTwice(context);
        }
    }

    private void restartTwice(ConfigurableApplicationContext context) {
        context.stop();
        map = newMap();
        context.start();
        map.update("alice", old -> new byte[1]);
        assertEquals(1, map.size());

        context.stop();
        Throwable refusal = assertThrows(ApplicationContextException.class, context::start);
        assertTrue(refusal.getCause().getMessage().contains("ServiceCustomizer"));
    }
}
