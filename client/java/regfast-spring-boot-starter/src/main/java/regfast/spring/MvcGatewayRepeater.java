// SPDX-License-Identifier: MIT
package regfast.spring;

import static regfast.spring.RepeatingLoadBalancerClient.CHOSEN;
import static regfast.spring.RepeatingLoadBalancerClient.dataWith;

import jakarta.servlet.http.HttpServletRequest;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.Map;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.loadbalancer.CompletionContext;
import org.springframework.cloud.client.loadbalancer.LoadBalancerLifecycle;
import org.springframework.cloud.client.loadbalancer.LoadBalancerUriTools;
import org.springframework.cloud.client.loadbalancer.RequestData;
import org.springframework.cloud.gateway.server.mvc.common.MvcUtils;
import org.springframework.cloud.gateway.server.mvc.filter.BodyFilterFunctions;
import org.springframework.cloud.gateway.server.mvc.handler.GatewayServerResponse;
import org.springframework.cloud.gateway.server.mvc.handler.ProxyExchange;
import org.springframework.http.HttpStatus;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.web.servlet.function.ServerRequest;
import org.springframework.web.servlet.function.ServerResponse;

/**
 * Repeats the keyed requests of the Web MVC gateway, around the gateway's own proxy, and blocks the
 * handover's endpoint.
 */
record MvcGatewayRepeater(ProxyExchange proxy) implements ProxyExchange {
    private static final String ATTRIBUTE = KeyedRequest.class.getName();

    /** Puts the repeater around the proxy. */
    static final class Installer implements BeanPostProcessor {
        @Override
        public Object postProcessAfterInitialization(Object bean, String name) {
            return bean instanceof ProxyExchange proxy ? new MvcGatewayRepeater(proxy) : bean;
        }
    }

    /** Marks the gateway's keyed requests, because the proxy sees only the chosen address. */
    record Marker(Groups groups) implements LoadBalancerLifecycle<Object, Object, ServiceInstance> {
        @Override
        public void onStartRequest(
                org.springframework.cloud.client.loadbalancer.Request<Object> request,
                org.springframework.cloud.client.loadbalancer.Response<ServiceInstance> response) {
            RequestData data = dataWith(MvcUtils.GATEWAY_ATTRIBUTES_ATTR, request);
            if (data != null && response.hasServer()) {
                groups.keyed(response.getServer().getServiceId(), data.getHeaders()::getFirst)
                        .ifPresent(keyed -> data.getAttributes().put(ATTRIBUTE, keyed));
            }
        }

        /**
         * Asks for the chosen instance, because the gateway passes on only a copy without its id.
         */
        @Override
        public void onStart(org.springframework.cloud.client.loadbalancer.Request<Object> request) {
            RequestData data = dataWith(MvcUtils.GATEWAY_ATTRIBUTES_ATTR, request);
            if (data != null) {
                data.getAttributes().put(CHOSEN, "none");
            }
        }

        @Override
        public void onComplete(CompletionContext<Object, ServiceInstance, Object> context) {}
    }

    @Override
    public RequestBuilder request(ServerRequest request) {
        return proxy.request(request);
    }

    @Override
    public ServerResponse exchange(Request request) {
        if (HandoverEndpoint.matches(request.getUri())) {
            return GatewayServerResponse.status(HttpStatus.NOT_FOUND).build();
        }
        ServerRequest incoming = request.getServerRequest();
        if (!(incoming.attributes().remove(ATTRIBUTE) instanceof KeyedRequest keyed)) {
            return sendOnce(request);
        }
        try {
            HttpServletRequest servlet = incoming.servletRequest();
            long length = servlet.getContentLengthLong();
            boolean isSmall = length >= 0 && length <= KeyedRequest.MAX_BODY_BYTES;
            if (!isSmall && !servlet.getInputStream().isFinished()) {
                return sendOnce(request);
            }
            byte[] body = servlet.getInputStream().readAllBytes();
            return keyed.send(
                    () -> proxy.exchange(copy(request, keyed, body)),
                    response ->
                            KeyedRequest.isRefusal(
                                    request.getMethod().name(),
                                    response.statusCode().value(),
                                    response.headers()::getFirst),
                    response -> discard(incoming));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private ServerResponse sendOnce(Request request) {
        ServerRequest incoming = request.getServerRequest();
        return proxy.exchange(
                build(request, incoming, incoming.attributes().get(CHOSEN), request.getUri()));
    }

    private Request copy(Request request, KeyedRequest keyed, byte[] body) {
        ServerRequest incoming = withBody(request.getServerRequest(), body);
        ServiceInstance member = keyed.member().orElse(null);
        if (member == null) {
            return build(request, incoming, incoming.attributes().get(CHOSEN), request.getUri());
        }
        return build(
                request,
                incoming,
                member,
                LoadBalancerUriTools.reconstructURI(member, request.getUri()));
    }

    private Request build(Request request, ServerRequest incoming, Object chosen, URI uri) {
        RequestBuilder builder =
                proxy.request(incoming)
                        .method(request.getMethod())
                        .uri(uri)
                        .headers(GatewayHeaders.withName(request.getHeaders(), chosen, uri));
        request.getResponseConsumers().forEach(builder::responseConsumer);
        return builder.build();
    }

    /** The gateway's retry filter may have cached a body of its own, which is put back. */
    private static ServerRequest withBody(ServerRequest request, byte[] body) {
        Map<String, Object> attributes = request.attributes();
        Object cached =
                attributes.put(MvcUtils.CACHED_REQUEST_BODY_ATTR, new ByteArrayInputStream(body));
        ServerRequest adapted = BodyFilterFunctions.adaptCachedBody().apply(request);
        attributes.compute(MvcUtils.CACHED_REQUEST_BODY_ATTR, (name, ours) -> cached);
        return adapted;
    }

    private static void discard(ServerRequest request) {
        if (request.attributes().get(MvcUtils.CLIENT_RESPONSE_ATTR)
                instanceof ClientHttpResponse response) {
            response.close();
        }
    }
}
