// SPDX-License-Identifier: MIT
package example;

import java.util.List;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;

/** Shows what the two discovery clients list. */
@RestController
class Discovery {
    private final DiscoveryClient blocking;
    private final ReactiveDiscoveryClient reactive;

    Discovery(DiscoveryClient blocking, ReactiveDiscoveryClient reactive) {
        this.blocking = blocking;
        this.reactive = reactive;
    }

    @GetMapping("/services")
    List<List<String>> services() {
        return List.of(blocking.getServices(), reactive.getServices().collectList().block());
    }

    @GetMapping("/services/{id}")
    List<List<String>> instances(@PathVariable String id) {
        return List.of(
                blocking.getInstances(id).stream().map(Discovery::describe).toList(),
                reactive.getInstances(id).map(Discovery::describe).collectList().block());
    }

    private static String describe(ServiceInstance instance) {
        return "%s %s %s %s %d %s"
                .formatted(
                        instance.getServiceId(),
                        instance.getInstanceId(),
                        instance.getUri(),
                        instance.getHost(),
                        instance.getPort(),
                        instance.getMetadata());
    }
}
