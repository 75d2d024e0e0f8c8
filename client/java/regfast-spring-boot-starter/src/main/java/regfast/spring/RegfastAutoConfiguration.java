// SPDX-License-Identifier: MIT
package regfast.spring;

import io.micrometer.core.instrument.binder.MeterBinder;
import org.springframework.beans.factory.ObjectProvider;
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
            // These add the health group "readiness", in Boot 3 and in Boot 4.
            "org.springframework.boot.actuate.autoconfigure.availability.AvailabilityProbesAutoConfiguration",
            "org.springframework.boot.health.autoconfigure.actuate.endpoint.AvailabilityProbesAutoConfiguration",
            // Its customizer of channels would otherwise replace our balancing policy.
            "org.springframework.grpc.autoconfigure.client.GrpcClientAutoConfiguration"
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
    Boot3HealthConfiguration.class,
    Boot4HealthConfiguration.class
})
public final class RegfastAutoConfiguration {
    RegfastAutoConfiguration() {}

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
