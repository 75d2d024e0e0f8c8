// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cloud.client.loadbalancer.reactive.DeferringLoadBalancerExchangeFilterFunction;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.web.reactive.function.client.ClientRequest;
import org.springframework.web.reactive.function.client.ClientResponse;
import org.springframework.web.reactive.function.client.ExchangeFilterFunction;
import org.springframework.web.reactive.function.client.ExchangeFunction;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Mono;

/** Repeats the keyed requests of each {@code @LoadBalanced WebClient.Builder}. */
record WebClientRepeater(ObjectProvider<Groups> groups) implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof WebClient.Builder builder) {
            builder.filters(this::insertBeforeBalancer);
        }
        return bean;
    }

    private void insertBeforeBalancer(List<ExchangeFilterFunction> filters) {
        for (int i = 0; i < filters.size(); i++) {
            if (filters.get(i) instanceof DeferringLoadBalancerExchangeFilterFunction) {
                Supplier<Groups> lazy = SingletonSupplier.of(() -> groups.getObject());
                filters.add(
                        i, (request, next) -> Mono.defer(() -> send(lazy.get(), request, next)));
                return;
            }
        }
    }

    private static Mono<ClientResponse> send(
            Groups groups, ClientRequest request, ExchangeFunction next) {
        Optional<KeyedRequest> keyed =
                groups.keyed(request.url().getHost(), request.headers()::getFirst);
        if (keyed.isEmpty()) {
            return next.exchange(request);
        }
        return keyed.get()
                .send(
                        Mono.defer(() -> next.exchange(request)).single(),
                        () -> true,
                        response ->
                                KeyedRequest.isRefusal(
                                        request.method().name(),
                                        response.statusCode().value(),
                                        response.headers().asHttpHeaders()::getFirst),
                        response -> response.releaseBody().onErrorComplete());
    }
}
