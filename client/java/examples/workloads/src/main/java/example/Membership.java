// SPDX-License-Identifier: MIT
package example;

import java.io.IOException;
import java.io.UncheckedIOException;
import org.springframework.cloud.client.discovery.event.InstancePreRegisteredEvent;
import org.springframework.cloud.client.discovery.event.InstanceRegisteredEvent;
import org.springframework.cloud.client.serviceregistry.Registration;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.EventListener;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Controls the registration with Spring Cloud's own types. */
@RestController
class Membership {
    private final ServiceRegistry<Registration> registry;
    private final Registration registration;
    private final ConfigurableApplicationContext context;

    Membership(
            ServiceRegistry<Registration> registry,
            Registration registration,
            ConfigurableApplicationContext context) {
        this.registry = registry;
        this.registration = registration;
        this.context = context;
    }

    @EventListener
    void beforeRegistration(InstancePreRegisteredEvent event) {
        event.getRegistration().getMetadata().put("color", "blue");
    }

    @EventListener(InstanceRegisteredEvent.class)
    void afterRegistration() {
        System.out.println(registration.getInstanceId() + " serves " + registration.getUri());
    }

    @PostMapping("/register")
    void register() {
        registry.register(registration);
    }

    @PostMapping("/deregister")
    void deregister() {
        registry.deregister(registration);
    }

    /** Stops the context until the standard input ends. */
    @PostMapping("/pause")
    void pause() {
        Thread thread = new Thread(this::stopAndStart);
        thread.setDaemon(false);
        thread.start();
    }

    private void stopAndStart() {
        context.stop();
        System.out.println("paused");
        try {
            System.in.readAllBytes();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        context.start();
    }
}
