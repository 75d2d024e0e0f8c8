// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.LivenessState;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.cloud.client.discovery.event.InstancePreRegisteredEvent;
import org.springframework.cloud.client.discovery.event.InstanceRegisteredEvent;
import org.springframework.cloud.client.serviceregistry.RegistrationLifecycle;
import org.springframework.context.ApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.Ordered;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.Order;
import regfast.Client;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.Service;
import regfast.spring.RegfastProperties.MemberProperties;

/**
 * The bean that makes the application a member of its group. It registers when the application
 * first accepts traffic, follows its health, and drains before its servers stop. It registers again
 * when a stopped context is restarted, for which an exclusive member needs a new map.
 */
public final class RegfastMember implements SmartLifecycle {
    private static final Log LOG = LogFactory.getLog(RegfastMember.class);

    /** The errors that come from the configuration, and not from an outage. */
    private static final Set<Code> REFUSALS =
            EnumSet.of(Code.UNAUTHENTICATED, Code.DENIED, Code.TLS, Code.INVALID);

    /** How long the startup waits for a refusal. The first TLS handshake of a JVM is slow. */
    private static final int ANSWER_SECONDS = 10;

    private final Client client;
    private final ServiceFactory services;
    private final ApplicationContext context;
    private final MemberProperties properties;
    private final CloudRegistration instance;
    private final CompletableFuture<Registration> first = new CompletableFuture<>();
    private final List<Consumer<Registration>> listeners = new CopyOnWriteArrayList<>();
    private final LongAdder refusals = new LongAdder();
    private volatile boolean isReady;
    private volatile boolean isBroken;
    private volatile boolean isOutOfService;
    private volatile boolean isRunning;
    private volatile boolean shouldRegister;
    private volatile Registration latest;
    private volatile HealthMonitor health; // null unless the application is a member
    private boolean isClosing;

    RegfastMember(
            Client client,
            MemberProperties properties,
            ServiceFactory services,
            ApplicationContext context) {
        this.client = client;
        this.services = services;
        this.context = context;
        this.properties = properties;
        this.instance = new CloudRegistration(this, services);
        this.shouldRegister = MemberConfiguration.registersAutomatically(context);
    }

    /**
     * Returns the latest registration, which the starter shuts down. There is none before the
     * application is ready, and none in an application without a server.
     */
    public Optional<Registration> registration() {
        return Optional.ofNullable(latest);
    }

    /**
     * Returns a future that completes when {@link #registration} first exists, which may be before
     * a registry has accepted it. Dependent actions run on the thread that starts the application.
     */
    public CompletableFuture<Registration> started() {
        return first.copy();
    }

    /** Calls a listener for the present registration, and for each later one. */
    void onEachStart(Consumer<Registration> listener) {
        listeners.add(listener);
        registration().ifPresent(listener);
    }

    /** Returns whether the application runs without its group, as on a developer's machine. */
    boolean isStandalone() {
        return !shouldRegister && latest == null;
    }

    CloudRegistration instance() {
        return instance;
    }

    /** Returns the counter of refused requests. */
    LongAdder refusals() {
        return refusals;
    }

    @EventListener
    void onAvailability(AvailabilityChangeEvent<?> event) {
        if (event.getSource() instanceof ApplicationContext source && !source.equals(context)) {
            return; // the events of child contexts arrive here too
        }
        if (event.getState() instanceof LivenessState state) {
            isBroken = state == LivenessState.BROKEN;
        } else if (event.getState() instanceof ReadinessState state) {
            isReady = state == ReadinessState.ACCEPTING_TRAFFIC;
        }
        if (health == null && isReady) {
            join();
        } else {
            checkHealth();
        }
    }

    private void checkHealth() {
        HealthMonitor monitor = health;
        if (monitor != null) {
            monitor.wakeUp();
        }
    }

    void setOutOfService(boolean isOutOfService) {
        this.isOutOfService = isOutOfService;
        checkHealth();
    }

    /** Returns the status by the names of Actuator. */
    String status() {
        if (isOutOfService) {
            return "OUT_OF_SERVICE";
        }
        HealthMonitor monitor = health;
        return monitor != null && monitor.isHealthy() && latest.error().isEmpty() ? "UP" : "DOWN";
    }

    synchronized void register() {
        shouldRegister = true;
        join();
    }

    /** Throws a RegfastException with STATE_LOST if the member could not hand over its keys. */
    synchronized void deregister() {
        shouldRegister = false;
        leave();
        registration().ifPresent(Registration::close);
    }

    /** Registers if the application is ready. Spring calls it after the servers have started. */
    @Override
    public synchronized void start() {
        isRunning = true;
        join();
    }

    /** Hands over, drains and deregisters. It blocks, and Spring stops the servers afterwards. */
    @Override
    public synchronized void stop() {
        isRunning = false;
        leave();
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    private synchronized void join() {
        if (!shouldRegister || !isRunning || !isReady || isClosing || health != null) {
            return;
        }
        Optional<String> address = services.address();
        if (address.isEmpty()) {
            LOG.info(
                    "Not registering, because there is no embedded server and no regfast.member.address");
            return;
        }
        context.publishEvent(new InstancePreRegisteredEvent(this, instance));
        hooks().forEach(hook -> hook.postProcessBeforeStartRegister(instance));
        HealthMonitor monitor =
                new HealthMonitor(
                        this::failure, properties.healthInterval(), properties.healthTimeout());
        try {
            joinAs(services.describe(address.get()), monitor);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("The registration was interrupted", e);
        } finally {
            if (health == null) {
                monitor.close();
                registration().ifPresent(RegfastMember::abandon);
            }
        }
        hooks().forEach(hook -> hook.postProcessAfterStartRegister(instance));
        context.publishEvent(new InstanceRegisteredEvent<>(this, latest.service()));
    }

    private void joinAs(Service.Builder service, HealthMonitor monitor)
            throws InterruptedException {
        boolean isHealthy = monitor.check().isEmpty();
        Registration started = registerService(service.startUnhealthy(!isHealthy).build());
        latest = started;
        listeners.forEach(listener -> listener.accept(started));
        first.complete(started);
        awaitAnswer(started);
        monitor.start(started, isHealthy);
        health = monitor;
    }

    private Registration registerService(Service service) {
        try {
            return client.register(service);
        } catch (IllegalArgumentException refusal) {
            if (latest == null || !latest.isExclusive()) {
                throw refusal;
            }
            throw new IllegalStateException(
                    "Cannot register %s again: %s. A ServiceCustomizer can set an Exclusive with a new map for each registration."
                            .formatted(name(latest), refusal.getMessage()),
                    refusal);
        }
    }

    /** Leaves out the hooks for the registration of another registry. */
    private Stream<RegistrationLifecycle<? super CloudRegistration>> hooks() {
        ResolvableType type =
                ResolvableType.forClassWithGenerics(
                        RegistrationLifecycle.class,
                        org.springframework.cloud.client.serviceregistry.Registration.class);
        return context.<RegistrationLifecycle<? super CloudRegistration>>getBeanProvider(type)
                .orderedStream();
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
        if (isOutOfService) {
            return Optional.of("the status is OUT_OF_SERVICE");
        }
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
        isClosing = true;
        stop();
    }

    private void leave() {
        if (health == null) {
            return;
        }
        health.close();
        health = null;
        try {
            hooks().forEach(hook -> hook.postProcessBeforeStopRegister(instance));
        } finally {
            drain(latest);
        }
        hooks().forEach(hook -> hook.postProcessAfterStopRegister(instance));
    }

    /** Ends a registration after a failed start. An exclusive member may already have keys. */
    private static void abandon(Registration registration) {
        if (registration.isExclusive()) {
            drain(registration);
        } else {
            registration.leaveNow();
        }
    }

    /** Logs a failure, because Spring passes no exception of a stopping bean to the application. */
    private static void drain(Registration registration) {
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
