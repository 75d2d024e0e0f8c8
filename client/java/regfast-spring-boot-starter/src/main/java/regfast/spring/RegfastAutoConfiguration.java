// SPDX-License-Identifier: MIT
package regfast.spring;

import io.micrometer.core.instrument.binder.MeterBinder;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import regfast.Client;

/**
 * Sets up regfast in a Spring Boot application. The properties and the behavior are described in
 * docs/reference/spring.md. A {@link Client} bean of the application replaces the starter's.
 */
@AutoConfiguration(
        afterName = {
            "org.springframework.cloud.loadbalancer.config.LoadBalancerAutoConfiguration",
            // It adds the health group "readiness".
            "org.springframework.boot.health.autoconfigure.actuate.endpoint.AvailabilityProbesAutoConfiguration"
        },
        beforeName = {
            "org.springframework.cloud.loadbalancer.config.BlockingLoadBalancerClientAutoConfiguration",
            "org.springframework.cloud.client.loadbalancer.LoadBalancerAutoConfiguration",
            "org.springframework.cloud.client.serviceregistry.ServiceRegistryAutoConfiguration",
            "org.springframework.cloud.client.CommonsClientAutoConfiguration",
            "org.springframework.cloud.client.ReactiveCommonsClientAutoConfiguration"
        })
@ConditionalOnProperty(name = "regfast.enabled", matchIfMissing = true)
@EnableConfigurationProperties(RegfastProperties.class)
@Import({
    MemberConfiguration.class,
    ServletConfiguration.class,
    RoutingConfiguration.class,
    HealthConfiguration.class
})
public final class RegfastAutoConfiguration {
    RegfastAutoConfiguration() {
        // The member would otherwise run, but not follow the application's health.
        if (SpringBootVersion.getVersion().startsWith("3.")) {
            throw new IllegalStateException(
                    "The regfast starter needs Spring Boot 4, but this is "
                            + SpringBootVersion.getVersion()
                            + ". Upgrade Spring Boot, or keep version 0.7.0 of the starter.");
        }
    }

    @Bean
    @ConditionalOnMissingBean
    Client regfastClient(RegfastProperties properties) {
        return properties.newClient();
    }

    @Bean
    Groups regfastGroups(Client client, RegfastProperties properties, Environment environment) {
        return new Groups(client, properties, environment);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterBinder.class)
    static class Metrics {
        @Bean
        MeterBinder regfastMetrics(Groups groups, ObjectProvider<RegfastMember> member) {
            return new RegfastMetrics(groups, member.getIfAvailable());
        }
    }
}
