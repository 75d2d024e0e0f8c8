// SPDX-License-Identifier: MIT
package example;

import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.web.client.RestClient;
import regfast.Registration;
import regfast.spring.RegfastMember;
import regfast.testing.TestRegistry;

/** Checks that a count outlives its member. Run this file with the application's class path. */
public final class MoveTest {
    private MoveTest() {}

    public static void main(String[] arguments) throws Exception {
        try (TestRegistry registry = TestRegistry.start();
                var first = start(registry, "first")) {
            expectCount(first, 1);
            try (var second = start(registry, "second")) {
                memberOf(first).shutdown().join();
                expectCount(second, 2);
            }
        }
    }

    private static ConfigurableApplicationContext start(TestRegistry registry, String id)
            throws InterruptedException {
        var context =
                SpringApplication.run(
                        Application.class,
                        "--spring.profiles.active=exclusive",
                        "--handover.secret=only-for-this-test",
                        "--server.port=0",
                        "--regfast.registries=" + registry.address(),
                        "--regfast.member.id=" + id,
                        "--regfast.member.drain-delay=100ms");
        while (memberOf(context).readinessError().isPresent()) {
            Thread.sleep(10);
        }
        return context;
    }

    private static Registration memberOf(ConfigurableApplicationContext context) {
        return context.getBean(RegfastMember.class).started().join();
    }

    private static void expectCount(ConfigurableApplicationContext context, int count) {
        String reply =
                RestClient.create("http://" + memberOf(context).address())
                        .post()
                        .uri("/count")
                        .header("Regfast-Key", "alice")
                        .retrieve()
                        .body(String.class);
        if (!reply.endsWith(" " + count)) {
            throw new AssertionError("expected the count " + count + " in the reply " + reply);
        }
    }
}
