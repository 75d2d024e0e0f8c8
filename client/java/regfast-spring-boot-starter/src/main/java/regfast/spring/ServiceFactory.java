// SPDX-License-Identifier: MIT
package regfast.spring;

import static regfast.spring.RegfastProperties.apply;
import static regfast.spring.RegfastProperties.checked;
import static regfast.spring.RegfastProperties.invalid;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;
import regfast.Exclusive;
import regfast.Handover;
import regfast.Service;
import regfast.spring.RegfastProperties.MemberProperties;

/** Describes the application as a member, from its properties, its servers and its beans. */
final class ServiceFactory {
    /**
     * Adapts the exclusive handover to the server. It exists only if the starter guards that
     * server.
     */
    interface Transport {
        Exclusive adapt(Exclusive exclusive, boolean isSecure);
    }

    private final Map<String, String> metadata = new ConcurrentHashMap<>();
    private final MemberProperties properties;
    private final ApplicationContext context;
    private final Environment environment;
    private volatile int grpcPort;

    ServiceFactory(MemberProperties properties, ApplicationContext context) {
        this.properties = properties;
        this.context = context;
        this.environment = context.getEnvironment();
        metadata.putAll(properties.metadata());
        if (servesHttps()) {
            metadata.putIfAbsent(MemberInstance.SECURE, "true");
        }
        // The port is not known yet, but a bad value should not have to wait for the whole startup.
        apply("regfast.member.group", properties.group(), v -> Service.builder(v, "-", ":1"));
        apply("regfast.member.id", properties.id(), v -> Service.builder("-", v, ":1"));
        apply("regfast.member.address", properties.address(), v -> Service.builder("-", "-", v));
        withProperties(Service.builder("-", "-", ":1")).build();
    }

    void grpcServerStarted(int port) {
        if (port > 0) { // an in-process server has none
            grpcPort = port;
        }
    }

    /** Returns the metadata of the next registration, which the application may change. */
    Map<String, String> metadata() {
        return metadata;
    }

    String id(String address) {
        if (StringUtils.hasText(properties.id())) {
            return properties.id();
        }
        return LocalHost.name() + "-" + address.substring(address.lastIndexOf(':') + 1);
    }

    Service.Builder describe(String address) {
        Service.Builder service = withProperties(Service.builder(group(), id(address), address));
        context.getBeanProvider(Exclusive.class).ifAvailable(service::exclusive);
        context.getBeanProvider(Handover.class).ifAvailable(service::handover);
        context.getBeanProvider(ServiceCustomizer.class)
                .orderedStream()
                .forEach(customizer -> customizer.customize(service));
        service.build().exclusive().map(this::adapt).ifPresent(service::exclusive);
        return service;
    }

    private Exclusive adapt(Exclusive exclusive) {
        Transport transport = context.getBeanProvider(Transport.class).getIfAvailable();
        if (transport != null) {
            return transport.adapt(
                    exclusive, servesHttps() && "true".equals(metadata.get(MemberInstance.SECURE)));
        }
        boolean hasSpringServer = webPort() > 0 || grpcPort > 0;
        if (hasSpringServer && !Boolean.FALSE.equals(properties.checkOwnership())) {
            throw new IllegalStateException(
                    "The exclusive handover needs a servlet application, because the starter admits no requests and receives no transfers in WebFlux or gRPC. Use Spring MVC, or do both yourself and set regfast.member.check-ownership=false.");
        }
        return exclusive;
    }

    private Service.Builder withProperties(Service.Builder service) {
        checked("regfast.member.metadata", metadata, service::metadata);
        apply("regfast.member.weight", properties.weight(), service::weight);
        apply("regfast.member.ttl", properties.ttl(), service::ttl);
        apply("regfast.member.drain-delay", properties.drainDelay(), service::drainDelay);
        apply("regfast.member.slow-start", properties.slowStart(), service::slowStart);
        return service;
    }

    String group() {
        if (StringUtils.hasText(properties.group())) {
            return properties.group();
        }
        String name = environment.getProperty("spring.application.name");
        if (!StringUtils.hasText(name)) {
            throw invalid(
                    "regfast.member.group",
                    "",
                    "set spring.application.name, or regfast.member.enabled=false if the"
                            + " application only calls others");
        }
        return name;
    }

    /**
     * Returns nothing if the application has no server. An empty host is left to the library, which
     * knows the route to the registries.
     */
    Optional<String> address() {
        String given = properties.address();
        if (StringUtils.hasText(given)) {
            return Optional.of(given.startsWith(":") ? host("") + given : given);
        }
        if (webPort() > 0) {
            return Optional.of(
                    host(environment.getProperty("server.address", "")) + ":" + webPort());
        }
        return grpcPort > 0 ? Optional.of(host("") + ":" + grpcPort) : Optional.empty();
    }

    /** Is like {@link #address}, but has the configured port before the server has started. */
    String expectedAddress() {
        return address()
                .orElseGet(() -> host("") + ":" + environment.getProperty("server.port", "8080"));
    }

    private int webPort() {
        return environment.getProperty("local.server.port", Integer.class, 0);
    }

    private String host(String bound) {
        if (List.of("127.0.0.1", "localhost", "::1", "[::1]").contains(bound)) {
            return ""; // The library advertises loopback only if the cluster is there too.
        }
        boolean isAny = List.of("", "0.0.0.0", "::", "[::]").contains(bound);
        String host = isAny ? LocalHost.preferredAddress(environment).orElse("") : bound;
        return host.contains(":") && !host.startsWith("[") ? "[" + host + "]" : host;
    }

    private boolean servesHttps() {
        Binder binder = Binder.get(environment);
        return binder.bind("server.ssl.enabled", Boolean.class).orElse(true)
                && List.of("bundle", "certificate", "key-store").stream()
                        .anyMatch(name -> environment.containsProperty("server.ssl." + name));
    }
}
