// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.Map;
import java.util.Optional;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.health.actuate.endpoint.CompositeHealthDescriptor;
import org.springframework.boot.health.actuate.endpoint.HealthDescriptor;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroup;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroups;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroupsPostProcessor;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import regfast.Exclusive;

/** Connects to the health classes of Spring Boot 4, which are in other packages in Boot 3. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(HealthEndpoint.class)
class Boot4HealthConfiguration {
    @Bean
    @ConditionalOnProperty(name = "management.health.regfast.enabled", matchIfMissing = true)
    HealthIndicator regfastHealthIndicator(Groups groups, ObjectProvider<RegfastMember> member) {
        return () -> convert(RegfastHealth.of(groups, member.getIfAvailable()));
    }

    @Bean
    @ConditionalOnBean(Exclusive.class)
    HealthIndicator regfastReadinessHealthIndicator(ObjectProvider<RegfastMember> member) {
        return () -> convert(Readiness.of(member.getIfAvailable()));
    }

    @Bean
    @ConditionalOnBean(Exclusive.class)
    HealthEndpointGroupsPostProcessor regfastReadinessGroup() {
        return groups ->
                (HealthEndpointGroups)
                        Readiness.confine(
                                groups, HealthEndpointGroup.class, groups.get("readiness"));
    }

    private static Health convert(RegfastHealth health) {
        return Health.status(health.status()).withDetails(health.details()).build();
    }

    @Bean
    @ConditionalOnMissingBean
    HealthMonitor.Check regfastHealthCheck(
            RegfastProperties properties,
            ObjectProvider<HealthEndpoint> endpoints,
            ObjectProvider<HealthEndpointGroups> groups) {
        String group = properties.member().healthGroup();
        groups.ifAvailable(known -> RegfastHealth.checkGroup(group, known.getNames()));
        return () -> {
            HealthEndpoint endpoint = endpoints.getIfAvailable();
            if (endpoint == null) {
                return Optional.empty();
            }
            HealthDescriptor health =
                    group.isEmpty() ? endpoint.health() : endpoint.healthForPath(group);
            if (health == null) {
                return Optional.empty(); // a group without indicators
            }
            Map<String, HealthDescriptor> components =
                    health instanceof CompositeHealthDescriptor composite
                            ? composite.getComponents()
                            : null;
            return RegfastHealth.failure(health, components, part -> part.getStatus().getCode());
        };
    }
}
