// SPDX-License-Identifier: MIT
package regfast.spring;

import static regfast.spring.RegfastProperties.apply;
import static regfast.spring.RegfastProperties.checked;
import static regfast.spring.RegfastProperties.invalid;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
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
    private final MemberProperties properties;
    private final ApplicationContext context;
    private final Environment environment;
    private volatile int grpcPort;

    ServiceFactory(MemberProperties properties, ApplicationContext context) {
        this.properties = properties;
        this.context = context;
        this.environment = context.getEnvironment();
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

    /** Returns the description, or nothing if the application has no server. */
    Optional<Service.Builder> describe() {
        return address().map(this::describe);
    }

    private Service.Builder describe(String address) {
        String id = properties.id();
        if (!StringUtils.hasText(id)) {
            id = hostName() + "-" + address.substring(address.lastIndexOf(':') + 1);
        }
        Service.Builder service = withProperties(Service.builder(group(), id, address));
        context.getBeanProvider(Exclusive.class).ifAvailable(service::exclusive);
        context.getBeanProvider(Handover.class).ifAvailable(service::handover);
        context.getBeanProvider(ServiceCustomizer.class)
                .orderedStream()
                .forEach(customizer -> customizer.customize(service));
        if (properties.refuseVersion1()) {
            service.build()
                    .exclusive()
                    .map(given -> given.toBuilder().refuseVersion1(true).build())
                    .ifPresent(service::exclusive);
        }
        return service;
    }

    private Service.Builder withProperties(Service.Builder service) {
        Map<String, String> metadata = new HashMap<>(properties.metadata());
        if (servesHttps()) {
            metadata.putIfAbsent(MemberInstance.SECURE, "true");
        }
        checked("regfast.member.metadata", metadata, service::metadata);
        apply("regfast.member.weight", properties.weight(), service::weight);
        apply("regfast.member.ttl", properties.ttl(), service::ttl);
        apply("regfast.member.drain-delay", properties.drainDelay(), service::drainDelay);
        apply("regfast.member.slow-start", properties.slowStart(), service::slowStart);
        return service;
    }

    private String group() {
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

    /** Leaves the host to the library, which knows the route to the registries. */
    private Optional<String> address() {
        if (StringUtils.hasText(properties.address())) {
            return Optional.of(properties.address());
        }
        int port = environment.getProperty("local.server.port", Integer.class, 0);
        if (port <= 0) {
            return grpcPort > 0 ? Optional.of(":" + grpcPort) : Optional.empty();
        }
        String host = environment.getProperty("server.address", "");
        boolean needsBrackets = host.contains(":") && !host.startsWith("[");
        return Optional.of((needsBrackets ? "[" + host + "]" : host) + ":" + port);
    }

    private boolean servesHttps() {
        Binder binder = Binder.get(environment);
        return binder.bind("server.ssl.enabled", Boolean.class).orElse(true)
                && List.of("bundle", "certificate", "key-store").stream()
                        .anyMatch(name -> environment.containsProperty("server.ssl." + name));
    }

    private static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            throw invalid(
                    "regfast.member.id",
                    "",
                    "set it, because the name of this host does not resolve: " + e.getMessage());
        }
    }
}
