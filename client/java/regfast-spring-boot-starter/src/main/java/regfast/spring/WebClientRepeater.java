// SPDX-License-Identifier: MIT
package regfast.spring;

import java.lang.reflect.Modifier;
import java.util.Optional;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.SmartInstantiationAwareBeanPostProcessor;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancedExchangeFilterFunction;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.web.reactive.function.client.ClientRequest;
import org.springframework.web.reactive.function.client.ClientResponse;
import org.springframework.web.reactive.function.client.ExchangeFilterFunction;
import org.springframework.web.reactive.function.client.ExchangeFunction;
import reactor.core.publisher.Mono;
import regfast.MemberName;

/**
 * Repeats the keyed requests of WebClient, around the balancer's filter. That bean serves builders,
 * HTTP interfaces, and applications that inject it by its class, which the proxy therefore keeps.
 */
record WebClientRepeater(ObjectProvider<Groups> groups)
        implements SmartInstantiationAwareBeanPostProcessor {
    /** Lets Spring AOT generate the class of the proxy. */
    @Override
    public Class<?> determineBeanType(Class<?> type, String name) {
        return LoadBalancedExchangeFilterFunction.class.isAssignableFrom(type)
                ? proxyFactory(type).getProxyClass(type.getClassLoader())
                : type;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!(bean instanceof LoadBalancedExchangeFilterFunction)) {
            return bean;
        }
        ProxyFactory factory = proxyFactory(bean.getClass());
        factory.setTarget(bean);
        return factory.getProxy(bean.getClass().getClassLoader());
    }

    static ClientRequest withName(ClientRequest request, ServiceInstance instance) {
        if (!(instance instanceof MemberInstance member)) {
            return request;
        }
        return ClientRequest.from(request)
                .headers(headers -> headers.set(MemberName.HEADER, member.name()))
                .build();
    }

    private ProxyFactory proxyFactory(Class<?> type) {
        Supplier<Groups> lazy = SingletonSupplier.of(() -> groups.getObject());
        ProxyFactory factory = new ProxyFactory(LoadBalancedExchangeFilterFunction.class);
        factory.setTargetClass(type);
        factory.setProxyTargetClass(!Modifier.isFinal(type.getModifiers()));
        factory.addAdvice((MethodInterceptor) call -> intercept(lazy, call));
        return factory;
    }

    private static Object intercept(Supplier<Groups> groups, MethodInvocation call)
            throws Throwable {
        ExchangeFilterFunction balancer = (ExchangeFilterFunction) call.getThis();
        ExchangeFilterFunction repeater =
                (request, next) ->
                        Mono.defer(() -> send(groups.get(), request, balancer.apply(next)));
        Object[] arguments = call.getArguments();
        return switch (call.getMethod().getName()) {
            case "filter" ->
                    repeater.filter((ClientRequest) arguments[0], (ExchangeFunction) arguments[1]);
            case "apply" -> repeater.apply((ExchangeFunction) arguments[0]);
            case "andThen" -> repeater.andThen((ExchangeFilterFunction) arguments[0]);
            default -> call.proceed();
        };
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
