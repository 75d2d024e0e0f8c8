// SPDX-License-Identifier: MIT
package regfast.spring;

import static org.springframework.cloud.gateway.support.ServerWebExchangeUtils.CLIENT_RESPONSE_CONN_ATTR;
import static org.springframework.cloud.gateway.support.ServerWebExchangeUtils.GATEWAY_REQUEST_URL_ATTR;

import java.net.URI;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import org.springframework.cloud.client.loadbalancer.Response;
import org.springframework.cloud.gateway.filter.GatewayFilterChain;
import org.springframework.cloud.gateway.filter.GlobalFilter;
import org.springframework.cloud.gateway.filter.ReactiveLoadBalancerClientFilter;
import org.springframework.cloud.gateway.support.ServerWebExchangeUtils;
import org.springframework.core.Ordered;
import org.springframework.core.io.buffer.DataBuffer;
import org.springframework.core.io.buffer.DataBufferUtils;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatus;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.server.reactive.ServerHttpRequest;
import org.springframework.http.server.reactive.ServerHttpRequestDecorator;
import org.springframework.http.server.reactive.ServerHttpResponse;
import org.springframework.web.server.ServerWebExchange;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;
import reactor.netty.Connection;

/** Repeats the keyed requests of the WebFlux gateway, and blocks the handover's endpoint. */
record ReactiveGatewayRepeater(Groups groups) implements GlobalFilter, Ordered {
    @Override
    public int getOrder() {
        return ReactiveLoadBalancerClientFilter.LOAD_BALANCER_CLIENT_FILTER_ORDER - 1;
    }

    @Override
    public Mono<Void> filter(ServerWebExchange exchange, GatewayFilterChain chain) {
        URI url = exchange.getAttribute(GATEWAY_REQUEST_URL_ATTR);
        if (url != null && HandoverEndpoint.matches(url)) {
            exchange.getResponse().setStatusCode(HttpStatus.NOT_FOUND);
            return exchange.getResponse().setComplete();
        }
        HttpHeaders headers = exchange.getRequest().getHeaders();
        String prefix = exchange.getAttribute(ServerWebExchangeUtils.GATEWAY_SCHEME_PREFIX_ATTR);
        if (url == null || !("lb".equals(url.getScheme()) || "lb".equals(prefix))) {
            return chain.filter(exchange);
        }
        Optional<KeyedRequest> keyed = groups.keyed(url.getHost(), headers::getFirst);
        if (keyed.isEmpty()) {
            return chain.filter(exchange);
        }
        long length = headers.getContentLength();
        if (length >= 0 && length <= KeyedRequest.MAX_BODY_BYTES) {
            return DataBufferUtils.join(exchange.getRequest().getBody())
                    .map(ReactiveGatewayRepeater::toBytes)
                    .defaultIfEmpty(new byte[0])
                    .flatMap(bytes -> {
                        Flux<DataBuffer> body =
                                Flux.defer(() ->
                                        Flux.just(
                                                exchange.getResponse()
                                                        .bufferFactory()
                                                        .wrap(bytes)));
                        return send(keyed.get(), withBody(exchange, body), chain, () -> true);
                    });
        }
        StreamedBody body = new StreamedBody(exchange.getRequest().getBody());
        return send(keyed.get(), withBody(exchange, Flux.defer(body::read)), chain, body::isIntact);
    }

    static HttpHeaders withName(HttpHeaders headers, ServerWebExchange exchange) {
        Response<?> choice =
                exchange.getAttribute(ServerWebExchangeUtils.GATEWAY_LOADBALANCER_RESPONSE_ATTR);
        URI target = exchange.getAttribute(GATEWAY_REQUEST_URL_ATTR);
        return GatewayHeaders.withName(headers, choice == null ? null : choice.getServer(), target);
    }

    private static Mono<Void> send(
            KeyedRequest keyed,
            ServerWebExchange exchange,
            GatewayFilterChain chain,
            BooleanSupplier isRepeatable) {
        URI url = exchange.getRequiredAttribute(GATEWAY_REQUEST_URL_ATTR);
        Mono<ServerHttpResponse> attempt =
                Mono.defer(() -> {
                    exchange.getAttributes().put(GATEWAY_REQUEST_URL_ATTR, url);
                    ServerWebExchangeUtils.removeAlreadyRouted(exchange);
                    return chain.filter(exchange).thenReturn(exchange.getResponse());
                });
        return keyed.send(
                        attempt,
                        isRepeatable,
                        response -> isRefusal(exchange.getRequest().getMethod().name(), response),
                        response -> Mono.fromRunnable(() -> discard(exchange)))
                .then();
    }

    private static boolean isRefusal(String method, ServerHttpResponse response) {
        HttpStatusCode status = response.getStatusCode();
        return status != null
                && !response.isCommitted()
                && KeyedRequest.isRefusal(method, status.value(), response.getHeaders()::getFirst);
    }

    /**
     * Reads the refusal's body in the background. Disposing of the connection on this thread would
     * race with its return to the pool, and could close it during another request (seen with
     * Reactor Netty 1.2.18).
     */
    private static void discard(ServerWebExchange exchange) {
        if (exchange.getAttributes().remove(CLIENT_RESPONSE_CONN_ATTR)
                instanceof Connection connection) {
            connection.inbound().receive().then().onErrorComplete().subscribe();
        }
        ServerWebExchangeUtils.reset(exchange);
    }

    private static byte[] toBytes(DataBuffer buffer) {
        byte[] bytes = new byte[buffer.readableByteCount()];
        buffer.read(bytes);
        DataBufferUtils.release(buffer);
        return bytes;
    }

    private static ServerWebExchange withBody(ServerWebExchange exchange, Flux<DataBuffer> body) {
        ServerHttpRequest request =
                new ServerHttpRequestDecorator(exchange.getRequest()) {
                    @Override
                    public Flux<DataBuffer> getBody() {
                        return body;
                    }
                };
        return exchange.mutate().request(request).build();
    }

    /** A body that is not kept. It can be sent again only if it is unread, or was empty. */
    private static final class StreamedBody {
        private final Flux<DataBuffer> source;
        private volatile boolean isStarted;
        private volatile boolean hasData;
        private volatile boolean isEmpty;

        StreamedBody(Flux<DataBuffer> source) {
            this.source = source;
        }

        Flux<DataBuffer> read() {
            isStarted = true;
            if (isEmpty) {
                return Flux.empty();
            }
            return source.doOnNext(buffer -> hasData = true).doOnComplete(() -> isEmpty = !hasData);
        }

        boolean isIntact() {
            return !isStarted || isEmpty;
        }
    }
}
