// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.cloud.client.discovery.event.HeartbeatEvent;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.SmartLifecycle;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/** Publishes the HeartbeatEvent. A gateway rebuilds its routes when the event's value changes. */
final class Heartbeat implements SmartLifecycle {
    private static final Log LOG = LogFactory.getLog(Heartbeat.class);
    private static final int INTERVAL_SECONDS = 5;

    /**
     * The value also changes after so many events, because a listener's lookups may have failed.
     */
    private static final int REFRESH_BEATS = 6;

    private final Groups groups;
    private final ApplicationEventPublisher publisher;
    private volatile ScheduledExecutorService timer;

    // These belong to the timer's thread.
    private Set<String> lastCatalog = Set.of();
    private long beats;
    private long value;

    Heartbeat(Groups groups, ApplicationEventPublisher publisher) {
        this.groups = groups;
        this.publisher = publisher;
    }

    @Override
    public void start() {
        CustomizableThreadFactory threads = new CustomizableThreadFactory("regfast-heartbeat-");
        threads.setDaemon(true);
        timer = Executors.newSingleThreadScheduledExecutor(threads);
        var _ =
                timer.scheduleWithFixedDelay(
                        this::beat, INTERVAL_SECONDS, INTERVAL_SECONDS, TimeUnit.SECONDS);
    }

    private void beat() {
        try {
            Set<String> catalog = new HashSet<>(groups.serviceIds().get());
            for (Groups.Group group : groups.watched()) {
                group.ring()
                        .forEach(member ->
                                catalog.add(group.watch().group() + "/" + member.address()));
            }
            beats++;
            if (!catalog.equals(lastCatalog) || beats - value >= REFRESH_BEATS) {
                value = beats;
            }
            lastCatalog = catalog;
            publisher.publishEvent(new HeartbeatEvent(this, value));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (ExecutionException | RuntimeException e) {
            LOG.warn("Cannot publish the HeartbeatEvent", e);
        }
    }

    @Override
    public void stop() {
        timer.shutdownNow();
    }

    @Override
    public boolean isRunning() {
        return timer != null && !timer.isShutdown();
    }
}
