// SPDX-License-Identifier: MIT
package regfast.spring;

import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.loadbalancer.core.ReactorLoadBalancer;
import org.springframework.cloud.loadbalancer.core.RoundRobinLoadBalancer;
import org.springframework.cloud.loadbalancer.core.ServiceInstanceListSupplier;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Fallback;
import org.springframework.core.env.Environment;

/**
 * Spring Cloud applies this to the child context that it creates for each service id. This class is
 * public only because the code that Spring AOT generates names it.
 */
public final class RegfastLoadBalancerConfiguration {
    RegfastLoadBalancerConfiguration() {}

    @Bean
    @Fallback
    @ConditionalOnMissingBean
    ReactorLoadBalancer<ServiceInstance> regfastLoadBalancer(
            Environment environment, LoadBalancerClientFactory factory, Groups groups) {
        String serviceId = LoadBalancerClientFactory.getName(environment);
        var standard =
                new RoundRobinLoadBalancer(
                        factory.getLazyProvider(serviceId, ServiceInstanceListSupplier.class),
                        serviceId);
        return groups.resolves(serviceId)
                ? new RingLoadBalancer(serviceId, groups, standard)
                : standard;
    }
}
