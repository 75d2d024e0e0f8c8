// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.core.env.Environment;
import regfast.Client;
import regfast.Member;
import regfast.RegfastException;
import regfast.Service;
import regfast.Snapshot;
import regfast.Watch;

/** The groups that the application calls. Each is watched from its first use until the end. */
final class Groups implements AutoCloseable {
    /** A watched group, and the number of requests to it that were repeated. */
    record Group(Watch watch, LongAdder repeats) {
        /** Returns the members in the ring of the local copy. */
        Stream<Member> ring() {
            return watch.snapshot().stream()
                    .flatMap(copy -> copy.members().stream())
                    .filter(Member::inRing);
        }
    }

    static final String DISCOVERY_ENABLED = "spring.cloud.discovery.enabled";

    private static final Log LOG = LogFactory.getLog(Groups.class);

    /** The health check of Spring Cloud lists the services, and must stay fast in an outage. */
    private static final long LIST_MILLIS = 200;

    private final Client client;
    private final Environment environment;
    private final boolean isEnabled;
    private final RegfastProperties properties;
    private final Map<String, Group> groups = new ConcurrentHashMap<>();
    private final List<Consumer<Group>> listeners = new ArrayList<>();
    private CompletableFuture<List<String>> listing;
    private volatile List<String> lastNames;

    Groups(Client client, RegfastProperties properties, Environment environment) {
        this.environment = environment;
        this.isEnabled = environment.getProperty(DISCOVERY_ENABLED, Boolean.class, true);
        this.client = client;
        this.properties = properties;
        properties
                .aliases()
                .forEach((alias, group) ->
                        RegfastProperties.checked(
                                "regfast.aliases." + alias,
                                group,
                                name -> Service.builder(name, "-", ":1")));
    }

    boolean resolves(String serviceId) {
        return isEnabled && serviceId != null && properties.resolves(serviceId);
    }

    Group get(String serviceId) {
        String name = name(serviceId);
        Group group = groups.get(name);
        return group != null ? group : add(name);
    }

    private String name(String serviceId) {
        return properties.aliases().getOrDefault(serviceId, serviceId);
    }

    private synchronized Group add(String name) {
        Group group = groups.get(name);
        if (group == null) {
            group = new Group(client.watch(name), new LongAdder());
            groups.put(name, group);
            for (Consumer<Group> listener : listeners) {
                listener.accept(group);
            }
        }
        return group;
    }

    Collection<Group> watched() {
        return groups.values();
    }

    /** Calls a listener for each group that is watched now or later. */
    synchronized void forEach(Consumer<Group> listener) {
        listeners.add(listener);
        groups.values().forEach(listener);
    }

    /** Returns the key in a request's headers, or null. */
    byte[] key(UnaryOperator<String> header) {
        return KeyedRequest.key(header.apply(properties.keyHeader()));
    }

    /** Returns nothing for a request without a key, and for a service of another registry. */
    Optional<KeyedRequest> keyed(String serviceId, UnaryOperator<String> header) {
        byte[] key = key(header);
        if (key == null || !resolves(serviceId)) {
            return Optional.empty();
        }
        return Optional.of(new KeyedRequest(serviceId, get(serviceId), key));
    }

    /** Returns the members of the ring. A name that does not exist leaves no watch behind. */
    CompletableFuture<List<ServiceInstance>> instances(String serviceId) {
        if (!resolves(serviceId)) {
            return CompletableFuture.completedFuture(List.of());
        }
        Optional<Snapshot> copy =
                Optional.ofNullable(groups.get(name(serviceId)))
                        .flatMap(group -> group.watch().snapshot());
        if (copy.isPresent()) {
            return CompletableFuture.completedFuture(inRing(serviceId, copy.get().members()));
        }
        if (hasFixedInstances(serviceId)) {
            get(serviceId); // they serve until a copy has members, and must not wait for a registry
            return CompletableFuture.completedFuture(List.of());
        }
        return client.members(name(serviceId))
                .thenApply(members -> {
                    get(serviceId);
                    return inRing(serviceId, members);
                })
                .exceptionallyCompose(error ->
                        isNotFound(error)
                                ? CompletableFuture.completedFuture(List.of())
                                : CompletableFuture.failedFuture(error));
    }

    private boolean hasFixedInstances(String serviceId) {
        return Binder.get(environment)
                .bind(
                        "spring.cloud.discovery.client.simple.instances",
                        Bindable.mapOf(String.class, Object.class))
                .map(instances -> instances.containsKey(serviceId))
                .orElse(false);
    }

    private List<ServiceInstance> inRing(String serviceId, List<Member> members) {
        return members.stream()
                .filter(Member::inRing)
                .map(member -> MemberInstance.of(serviceId, name(serviceId), member))
                .toList();
    }

    private static boolean isNotFound(Throwable error) {
        Throwable cause = error instanceof CompletionException ? error.getCause() : error;
        return cause instanceof RegfastException e && e.code() == RegfastException.Code.NOT_FOUND;
    }

    /** Returns the service ids, or the last known ones if no registry answers. It never fails. */
    synchronized CompletableFuture<List<String>> serviceIds() {
        if (listing == null || listing.isDone()) {
            listing = client.groups().handle(this::rememberNames);
        }
        CompletableFuture<List<String>> names = listing.copy();
        if (lastNames != null) {
            names = names.completeOnTimeout(lastNames, LIST_MILLIS, TimeUnit.MILLISECONDS);
        }
        return names.thenApply(this::withAliases);
    }

    private List<String> rememberNames(List<String> names, Throwable error) {
        if (error != null) {
            LOG.debug("Cannot list the groups", error);
        }
        List<String> known =
                error == null ? names : Objects.requireNonNullElse(lastNames, List.of());
        lastNames = known;
        return known;
    }

    private List<String> withAliases(List<String> names) {
        Set<String> ids = new TreeSet<>(names);
        ids.remove("registry-group");
        ids.removeAll(properties.aliases().values());
        properties.aliases().keySet().stream()
                .filter(alias -> names.contains(name(alias)))
                .forEach(ids::add);
        return ids.stream().filter(this::resolves).toList();
    }

    @Override
    public void close() {
        groups.values().forEach(group -> group.watch().close());
    }
}
