// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.EnumSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.LongAdder;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.LivenessState;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationContext;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import regfast.Client;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.spring.RegfastProperties.MemberProperties;

/**
 * The bean that makes the application a member of its group. It registers when the application
 * first accepts traffic, follows its health, and drains before its servers stop.
 */
public final class RegfastMember {
    private static final Log LOG = LogFactory.getLog(RegfastMember.class);

    /** The errors that come from the configuration, and not from an outage. */
    private static final Set<Code> REFUSALS =
            EnumSet.of(Code.UNAUTHENTICATED, Code.DENIED, Code.TLS, Code.INVALID);

    /** How long the startup waits for a refusal. The first TLS handshake of a JVM is slow. */
    private static final int ANSWER_SECONDS = 10;

    private final Client client;
    private final ServiceFactory services;
    private final ApplicationContext context;
    private final HealthMonitor health;
    private final CompletableFuture<Registration> registration = new CompletableFuture<>();
    private final LongAdder refusals = new LongAdder();
    private volatile boolean isReady;
    private volatile boolean isBroken;
    private boolean isClosing;

    RegfastMember(
            Client client,
            MemberProperties properties,
            ServiceFactory services,
            ApplicationContext context) {
        this.client = client;
        this.services = services;
        this.context = context;
        health =
                new HealthMonitor(
                        this::failure, properties.healthInterval(), properties.healthTimeout());
    }

    /**
     * Returns the registration, which the starter shuts down. There is none before the application
     * is ready, and none in an application without a server.
     */
    public Optional<Registration> registration() {
        return Optional.ofNullable(registration.getNow(null));
    }

    /**
     * Returns a future that completes when {@link #registration} exists, which may be before a
     * registry has accepted it. Dependent actions run on the thread that starts the application.
     */
    public CompletableFuture<Registration> started() {
        return registration.copy();
    }

    /** Returns the counter of refused requests. */
    LongAdder refusals() {
        return refusals;
    }

    @EventListener
    void onAvailability(AvailabilityChangeEvent<?> event) throws InterruptedException {
        if (event.getSource() instanceof ApplicationContext source && !source.equals(context)) {
            return; // the events of child contexts arrive here too
        }
        if (event.getState() instanceof LivenessState state) {
            isBroken = state == LivenessState.BROKEN;
        } else if (event.getState() instanceof ReadinessState state) {
            isReady = state == ReadinessState.ACCEPTING_TRAFFIC;
        }
        if (registration.isDone()) {
            health.wakeUp();
        } else if (isReady) {
            join();
        }
    }

    private synchronized void join() throws InterruptedException {
        if (isClosing || registration.isDone()) {
            return;
        }
        Optional<Service.Builder> service = services.describe();
        if (service.isEmpty()) {
            LOG.info("Not registering, because there is no server and no regfast.member.address");
            return;
        }
        boolean isHealthy = health.check().isEmpty();
        Registration started = client.register(service.get().startUnhealthy(!isHealthy).build());
        registration.complete(started);
        awaitAnswer(started);
        health.start(started, isHealthy);
    }

    /**
     * Fails the startup after a refusal, or a deployment would replace all members by outsiders.
     */
    private void awaitAnswer(Registration started) throws InterruptedException {
        CompletableFuture<Void> registered = started.registered();
        try {
            registered.get(ANSWER_SECONDS, TimeUnit.SECONDS);
            LOG.info("Registered " + name(started) + " at " + started.address());
        } catch (TimeoutException | ExecutionException e) {
            registered.cancel(false);
            RegfastException error =
                    e.getCause() instanceof RegfastException cause
                            ? cause
                            : started.error().orElse(null);
            if (error != null && REFUSALS.contains(error.code())) {
                isClosing = true;
                started.close();
                throw new IllegalStateException(
                        "Cannot register " + name(started) + ": " + error.getMessage(), error);
            }
            LOG.warn(
                    "Still trying to register "
                            + name(started)
                            + (error == null ? "" : ": " + error.getMessage()));
        }
    }

    private Optional<String> failure() {
        if (isBroken) {
            return Optional.of("liveness is BROKEN");
        }
        if (!isReady) {
            return Optional.of("readiness is REFUSING_TRAFFIC");
        }
        HealthMonitor.Check actuator =
                context.getBeanProvider(HealthMonitor.Check.class).getIfAvailable();
        return actuator == null ? Optional.empty() : Readiness.ignoredIn(actuator);
    }

    /**
     * Drains while the servers still run. It is the first listener, because Spring's task executors
     * refuse new tasks once they have seen this event.
     */
    @EventListener
    @Order(Ordered.HIGHEST_PRECEDENCE)
    synchronized void onClosed(ContextClosedEvent event) {
        if (!event.getApplicationContext().equals(context)) {
            return;
        }
        health.close();
        if (!isClosing) {
            isClosing = true;
            registration().ifPresent(RegfastMember::leave);
        }
    }

    private static void leave(Registration registration) {
        LOG.info("Draining " + name(registration));
        try {
            registration.shutdown().join();
            LOG.info("Deregistered " + name(registration));
        } catch (CompletionException e) {
            LOG.error("Cannot drain " + name(registration) + ": " + e.getCause().getMessage());
        }
    }

    private static String name(Registration registration) {
        Service service = registration.service();
        return "'" + service.id() + "' in the group '" + service.group() + "'";
    }
}
