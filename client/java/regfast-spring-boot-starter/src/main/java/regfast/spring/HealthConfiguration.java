// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.Optional;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.health.actuate.endpoint.HealthDescriptor;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroups;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroupsPostProcessor;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import regfast.Exclusive;

/** The health indicators, and the check by which the member follows the application's health. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(HealthEndpoint.class)
class HealthConfiguration {
    @Bean
    @ConditionalOnProperty(name = "management.health.regfast.enabled", matchIfMissing = true)
    HealthIndicator regfastHealthIndicator(Groups groups, ObjectProvider<RegfastMember> member) {
        return () -> RegfastHealth.of(groups, member.getIfAvailable());
    }

    @Bean
    @ConditionalOnBean(Exclusive.class)
    HealthIndicator regfastReadinessHealthIndicator(ObjectProvider<RegfastMember> member) {
        return () -> Readiness.of(member.getIfAvailable());
    }

    @Bean
    @ConditionalOnBean(Exclusive.class)
    HealthEndpointGroupsPostProcessor regfastReadinessGroup() {
        return Readiness::confine;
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
            return RegfastHealth.failure(health);
        };
    }
}
