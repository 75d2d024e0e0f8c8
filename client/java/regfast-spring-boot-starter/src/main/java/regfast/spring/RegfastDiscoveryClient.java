// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.List;
import java.util.concurrent.CompletionException;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import regfast.RegfastException;

/** Lists the members of a group's ring. */
record RegfastDiscoveryClient(Groups groups) implements DiscoveryClient {
    /** It comes before Eureka, whose lists are older. */
    static final int ORDER = DEFAULT_ORDER - 1;

    @Override
    public String description() {
        return "regfast";
    }

    @Override
    public List<ServiceInstance> getInstances(String serviceId) {
        try {
            return groups.instances(serviceId).join();
        } catch (CompletionException e) {
            throw e.getCause() instanceof RegfastException cause ? cause : e;
        }
    }

    @Override
    public List<String> getServices() {
        return groups.serviceIds().join();
    }

    @Override
    public int getOrder() {
        return ORDER;
    }
}
