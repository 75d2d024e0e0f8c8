// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.Map;
import java.util.Optional;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.actuate.health.CompositeHealth;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthComponent;
import org.springframework.boot.actuate.health.HealthEndpoint;
import org.springframework.boot.actuate.health.HealthEndpointGroup;
import org.springframework.boot.actuate.health.HealthEndpointGroups;
import org.springframework.boot.actuate.health.HealthEndpointGroupsPostProcessor;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import regfast.Exclusive;

/** Connects to the health classes of Spring Boot 3, which are in other packages in Boot 4. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(HealthEndpoint.class)
class Boot3HealthConfiguration {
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
            HealthComponent health =
                    group.isEmpty() ? endpoint.health() : endpoint.healthForPath(group);
            if (health == null) {
                return Optional.empty(); // a group without indicators
            }
            Map<String, HealthComponent> components =
                    health instanceof CompositeHealth composite ? composite.getComponents() : null;
            return RegfastHealth.failure(health, components, part -> part.getStatus().getCode());
        };
    }
}
