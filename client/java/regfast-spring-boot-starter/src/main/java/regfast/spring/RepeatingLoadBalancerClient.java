// SPDX-License-Identifier: MIT
package regfast.spring;

import java.io.IOException;
import java.util.Optional;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequest;
import org.springframework.cloud.client.loadbalancer.Request;
import org.springframework.cloud.client.loadbalancer.RequestData;
import org.springframework.cloud.client.loadbalancer.RequestDataContext;
import org.springframework.cloud.loadbalancer.blocking.client.BlockingLoadBalancerClient;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.http.client.ClientHttpResponse;

/** Repeats the keyed requests of RestClient and RestTemplate, with or without spring-retry. */
final class RepeatingLoadBalancerClient extends BlockingLoadBalancerClient {
    /** A request that has this attribute gets the chosen instance as its value. */
    static final String CHOSEN = MemberInstance.class.getName();

    private final Groups groups;

    RepeatingLoadBalancerClient(LoadBalancerClientFactory factory, Groups groups) {
        super(factory);
        this.groups = groups;
    }

    /** Returns null unless the request has the attribute. */
    static RequestData dataWith(String attribute, Request<?> request) {
        if (request == null || !(request.getContext() instanceof RequestDataContext context)) {
            return null;
        }
        RequestData data = context.getClientRequest();
        boolean hasAttributes = data != null && data.getAttributes() != null;
        return hasAttributes && data.getAttributes().containsKey(attribute) ? data : null;
    }

    @Override
    public <T> ServiceInstance choose(String serviceId, Request<T> request) {
        ServiceInstance instance = super.choose(serviceId, request);
        RequestData data = dataWith(CHOSEN, request);
        if (data != null && instance != null) {
            data.getAttributes().put(CHOSEN, instance);
        }
        return instance;
    }

    @Override
    public <T> T execute(String serviceId, ServiceInstance instance, LoadBalancerRequest<T> request)
            throws IOException {
        if (instance instanceof MemberInstance
                && request instanceof Request<?> balanced
                && balanced.getContext() instanceof RequestDataContext context) {
            RequestData data = context.getClientRequest();
            Optional<KeyedRequest> keyed = groups.keyed(serviceId, data.getHeaders()::getFirst);
            if (keyed.isPresent()) {
                return repeat(keyed.get(), data.getHttpMethod().name(), instance, request);
            }
        }
        return super.execute(serviceId, instance, request);
    }

    /** The given instance is only a fallback, since a retry may pass one that has lost the key. */
    private <T> T repeat(
            KeyedRequest keyed,
            String method,
            ServiceInstance given,
            LoadBalancerRequest<T> request)
            throws IOException {
        return keyed.send(
                () -> super.execute(given.getServiceId(), keyed.member().orElse(given), request),
                result ->
                        result instanceof ClientHttpResponse response
                                && KeyedRequest.isRefusal(
                                        method,
                                        response.getStatusCode().value(),
                                        response.getHeaders()::getFirst),
                result -> ((ClientHttpResponse) result).close());
    }
}
