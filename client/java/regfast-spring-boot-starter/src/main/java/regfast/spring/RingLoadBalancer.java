// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.loadbalancer.DefaultResponse;
import org.springframework.cloud.client.loadbalancer.EmptyResponse;
import org.springframework.cloud.client.loadbalancer.Request;
import org.springframework.cloud.client.loadbalancer.RequestDataContext;
import org.springframework.cloud.client.loadbalancer.Response;
import org.springframework.cloud.client.loadbalancer.RetryableRequestContext;
import org.springframework.cloud.loadbalancer.core.ReactorServiceInstanceLoadBalancer;
import org.springframework.http.HttpHeaders;
import reactor.core.publisher.Mono;
import regfast.MatchOptions;
import regfast.Member;
import regfast.RegfastException;
import regfast.Watch;
import regfast.http.Route;

/**
 * Chooses the owner of a request's key, or else a random member. It reads the ring, and not
 * Spring's list of instances: that list is cached, and on a retry it lacks the previous instance,
 * which may still be the owner. It never blocks, because the reactive gateway calls it on an event
 * loop. A service without members is left to the instances that Spring knows from elsewhere.
 */
final class RingLoadBalancer implements ReactorServiceInstanceLoadBalancer {
    private static final Log LOG = LogFactory.getLog(RingLoadBalancer.class);

    private final String serviceId;
    private final Groups groups;
    private final Watch watch;
    private final ReactorServiceInstanceLoadBalancer standard;
    private volatile boolean isElsewhere;
    private final AtomicReference<RegfastException.Code> lastError = new AtomicReference<>();

    RingLoadBalancer(String serviceId, Groups groups, ReactorServiceInstanceLoadBalancer standard) {
        this.standard = standard;
        this.serviceId = serviceId;
        this.groups = groups;
        this.watch = groups.get(serviceId).watch();
    }

    @Override
    @SuppressWarnings("rawtypes") // as in the interface
    public Mono<Response<ServiceInstance>> choose(Request request) {
        Object context = request == null ? null : request.getContext();
        Mono<Response<ServiceInstance>> inRing =
                Mono.defer(() -> instance(context))
                        .map(this::found)
                        .onErrorResume(
                                RegfastException.class,
                                error ->
                                        elsewhere(request)
                                                .switchIfEmpty(Mono.defer(() -> notFound(error))));
        // Only the first request to such a service waits for the registries.
        if (isElsewhere && groups.get(serviceId).ring().findAny().isEmpty()) {
            return elsewhere(request).switchIfEmpty(inRing);
        }
        return inRing;
    }

    /** Completes without a value unless there is an instance that is no member. */
    private Mono<Response<ServiceInstance>> elsewhere(Request<?> request) {
        return standard.choose(request)
                .filter(response ->
                        response.hasServer() && !(response.getServer() instanceof MemberInstance))
                .onErrorComplete(RegfastException.class)
                .doOnSuccess(response -> isElsewhere = response != null);
    }

    private Mono<ServiceInstance> instance(Object context) {
        byte[] key = null;
        if (context instanceof RequestDataContext data && data.getClientRequest() != null) {
            HttpHeaders headers = data.getClientRequest().getHeaders();
            key = headers == null ? null : groups.key(headers::getFirst);
        }
        Mono<ServiceInstance> chosen =
                Mono.fromFuture(new Route(watch, key, MatchOptions.NONE).choose())
                        .map(choice -> MemberInstance.of(serviceId, watch, choice.owner()));
        if (key == null
                && context instanceof RetryableRequestContext retry
                && retry.getPreviousServiceInstance() != null) {
            return chosen.map(instance -> avoid(retry.getPreviousServiceInstance(), instance));
        }
        return chosen;
    }

    /** Any member can serve a request without a key, so its retry goes to another one. */
    private ServiceInstance avoid(ServiceInstance previous, ServiceInstance chosen) {
        if (!chosen.getInstanceId().equals(previous.getInstanceId())) {
            return chosen;
        }
        List<Member> others =
                groups.get(serviceId)
                        .ring()
                        .filter(member -> !member.id().equals(chosen.getInstanceId()))
                        .toList();
        if (others.isEmpty()) {
            return chosen;
        }
        return MemberInstance.of(
                serviceId,
                watch.group(),
                others.get(ThreadLocalRandom.current().nextInt(others.size())));
    }

    private Response<ServiceInstance> found(ServiceInstance instance) {
        if (lastError.get() != null) {
            lastError.set(null);
        }
        return new DefaultResponse(instance);
    }

    /** Spring only reports that there is no instance, so the reason is logged, once. */
    private Mono<Response<ServiceInstance>> notFound(RegfastException error) {
        if (lastError.getAndSet(error.code()) != error.code()) {
            LOG.warn("No member for the service '" + serviceId + "': " + error.getMessage());
        }
        return Mono.just(new EmptyResponse());
    }
}
