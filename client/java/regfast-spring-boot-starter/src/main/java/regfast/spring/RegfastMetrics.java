// SPDX-License-Identifier: MIT
package regfast.spring;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.ToLongFunction;
import regfast.ClusterState;
import regfast.HandoverStats;
import regfast.Registration;
import regfast.Watch;

/** Publishes the state of the member and of the watched groups to Micrometer. */
record RegfastMetrics(Groups groups, RegfastMember member) implements MeterBinder {
    @Override
    public void bindTo(MeterRegistry registry) {
        groups.forEach(group -> bindGroup(registry, group));
        if (member != null) {
            var _ = member.started().thenAccept(registration -> bindMember(registry, registration));
        }
    }

    private static void bindGroup(MeterRegistry registry, Groups.Group group) {
        Watch watch = group.watch();
        Gauge.builder("regfast.group.members", () -> group.ring().count())
                .description("Members in the ring of the local copy")
                .tag("group", watch.group())
                .register(registry);
        Gauge.builder("regfast.group.current", () -> watch.state() == ClusterState.CURRENT ? 1 : 0)
                .description("1 if the local copy is current")
                .tag("group", watch.group())
                .register(registry);
        FunctionCounter.builder("regfast.requests.repeated", group.repeats(), LongAdder::sum)
                .description("Repetitions of keyed requests that no member had executed")
                .tag("group", watch.group())
                .register(registry);
    }

    private static Registration latest(RegfastMember bean) {
        return bean.registration().orElseThrow();
    }

    private void bindMember(MeterRegistry registry, Registration registration) {
        String group = registration.service().group();
        Gauge.builder("regfast.member.registered", () -> latest(member).error().isEmpty() ? 1 : 0)
                .description("1 if the registries have accepted the member's lease")
                .tag("group", group)
                .register(registry);
        FunctionCounter.builder("regfast.requests.refused", member.refusals(), LongAdder::sum)
                .description("Requests that the servlet filter has refused")
                .tag("group", group)
                .register(registry);
        if (!registration.isExclusive()) {
            return;
        }
        Map<String, ToLongFunction<HandoverStats>> events =
                Map.of(
                        "sent",
                        HandoverStats::sent,
                        "received",
                        HandoverStats::received,
                        "failed",
                        HandoverStats::failed,
                        "reset",
                        HandoverStats::resets,
                        "refused",
                        HandoverStats::refused,
                        "conflict",
                        HandoverStats::conflicts,
                        "message_failed",
                        HandoverStats::messagesFailed,
                        "task_failed",
                        HandoverStats::tasksFailed,
                        "timer_failed",
                        HandoverStats::timersFailed);
        events.forEach((event, count) ->
                FunctionCounter.builder(
                                "regfast.handover.events",
                                member,
                                bean -> count.applyAsLong(latest(bean).handoverStats()))
                        .description("Events of the exclusive handover")
                        .tags("group", group, "event", event)
                        .register(registry));
    }
}
