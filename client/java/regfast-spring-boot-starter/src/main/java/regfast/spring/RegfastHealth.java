// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import org.springframework.boot.health.actuate.endpoint.CompositeHealthDescriptor;
import org.springframework.boot.health.actuate.endpoint.HealthDescriptor;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.Status;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.Registration;

/**
 * What the health indicators report. The status of the indicator "regfast" is UP or UNKNOWN, and
 * Spring ignores UNKNOWN when it combines indicators. So an outage of the registries fails no
 * probe, and the indicator cannot make the member unhealthy.
 */
final class RegfastHealth {
    private RegfastHealth() {}

    static Health of(Groups groups, RegfastMember bean) {
        boolean isUp = true;
        Map<String, Object> details = new LinkedHashMap<>();
        Optional<Registration> registration = bean == null ? Optional.empty() : bean.registration();
        if (registration.isPresent()) {
            Registration member = registration.get();
            details.put("group", member.service().group());
            details.put("id", member.service().id());
            details.put("address", member.address());
            Optional<RegfastException> error = member.error();
            error.ifPresent(e -> details.put("error", e.getMessage()));
            isUp = error.isEmpty();
        }
        Map<String, ClusterState> states = new TreeMap<>();
        for (Groups.Group group : groups.watched()) {
            ClusterState state = group.watch().state();
            states.put(group.watch().group(), state);
            isUp &= state == ClusterState.CURRENT;
        }
        details.put("groups", states);
        return Health.status(isUp ? Status.UP : Status.UNKNOWN).withDetails(details).build();
    }

    /** Returns whether a status is one for which the health endpoint answers 503 by default. */
    private static boolean isFailing(HealthDescriptor health) {
        return Set.of(Status.DOWN, Status.OUT_OF_SERVICE).contains(health.getStatus());
    }

    /** Names the failing indicators. It omits their details, which every caller could read. */
    static Optional<String> failure(HealthDescriptor health) {
        if (!isFailing(health)) {
            return Optional.empty();
        }
        Map<String, HealthDescriptor> components =
                health instanceof CompositeHealthDescriptor composite
                        ? composite.getComponents()
                        : null;
        List<String> names =
                components == null
                        ? List.of()
                        : components.keySet().stream()
                                .filter(name -> isFailing(components.get(name)))
                                .toList();
        return Optional.of("health is " + health.getStatus() + " " + names);
    }

    /** Fails the startup if the member is to follow a health group that does not exist. */
    static void checkGroup(String group, Set<String> known) {
        if (!group.isEmpty() && !known.contains(group)) {
            throw RegfastProperties.invalid(
                    "regfast.member.health-group", group, "the health groups are " + known);
        }
    }
}
