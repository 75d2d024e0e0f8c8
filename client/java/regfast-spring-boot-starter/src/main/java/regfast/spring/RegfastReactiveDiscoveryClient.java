// SPDX-License-Identifier: MIT
package regfast.spring;

import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** Is like {@link RegfastDiscoveryClient}, but never blocks. */
record RegfastReactiveDiscoveryClient(Groups groups) implements ReactiveDiscoveryClient {
    @Override
    public String description() {
        return "regfast";
    }

    @Override
    public Flux<ServiceInstance> getInstances(String serviceId) {
        return Mono.fromFuture(() -> groups.instances(serviceId)).flatMapIterable(list -> list);
    }

    @Override
    public Flux<String> getServices() {
        return Mono.fromFuture(groups::serviceIds).flatMapIterable(list -> list);
    }

    @Override
    public int getOrder() {
        return RegfastDiscoveryClient.ORDER;
    }
}
