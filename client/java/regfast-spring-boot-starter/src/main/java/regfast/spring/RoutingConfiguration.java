// SPDX-License-Identifier: MIT
package regfast.spring;

import feign.Capability;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.cloud.client.ConditionalOnBlockingDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnReactiveDiscoveryEnabled;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.client.loadbalancer.LoadBalancerRequestTransformer;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancerClientRequestTransformer;
import org.springframework.cloud.gateway.filter.GlobalFilter;
import org.springframework.cloud.gateway.filter.headers.HttpHeadersFilter;
import org.springframework.cloud.gateway.server.mvc.handler.ProxyExchange;
import org.springframework.cloud.loadbalancer.annotation.LoadBalancerClients;
import org.springframework.cloud.loadbalancer.support.LoadBalancerClientFactory;
import org.springframework.cloud.openfeign.loadbalancer.LoadBalancerFeignRequestTransformer;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.grpc.client.GrpcChannelBuilderCustomizer;
import org.springframework.web.client.RestClient;
import org.springframework.web.reactive.function.client.WebClient;
import regfast.Client;
import regfast.MemberName;
import regfast.grpc.RegfastChannels;

/** The beans of a caller: discovery, the load balancer, and repetition for each kind of client. */
@Configuration(proxyBeanMethods = false)
@LoadBalancerClients(defaultConfiguration = RegfastLoadBalancerConfiguration.class)
class RoutingConfiguration {
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnDiscoveryEnabled
    static class Events {
        @Bean
        Heartbeat regfastHeartbeat(Groups groups, ApplicationEventPublisher publisher) {
            return new Heartbeat(groups, publisher);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnDiscoveryEnabled
    @ConditionalOnBlockingDiscoveryEnabled
    static class BlockingDiscovery {
        @Bean
        DiscoveryClient regfastDiscoveryClient(Groups groups) {
            return new RegfastDiscoveryClient(groups);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnDiscoveryEnabled
    @ConditionalOnReactiveDiscoveryEnabled
    static class ReactiveDiscovery {
        @Bean
        ReactiveDiscoveryClient regfastReactiveDiscoveryClient(Groups groups) {
            return new RegfastReactiveDiscoveryClient(groups);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(RestClient.class)
    static class Blocking {
        @Bean
        @ConditionalOnBean(LoadBalancerClientFactory.class)
        @ConditionalOnMissingBean
        LoadBalancerClient regfastLoadBalancerClient(
                LoadBalancerClientFactory factory, Groups groups) {
            return new RepeatingLoadBalancerClient(factory, groups);
        }

        @Bean
        LoadBalancerRequestTransformer regfastBlockingMemberName() {
            return (request, instance) -> {
                if (instance instanceof MemberInstance member) {
                    request.getHeaders().set(MemberName.HEADER, member.name());
                }
                return request;
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(WebClient.class)
    static class Reactive {
        private Reactive() {}

        @Bean
        static WebClientRepeater regfastWebClientRepeater(ObjectProvider<Groups> groups) {
            return new WebClientRepeater(groups);
        }

        @Bean
        static LoadBalancerClientRequestTransformer regfastReactiveMemberName() {
            return WebClientRepeater::withName;
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(Capability.class)
    static class Feign {
        @Bean
        Capability regfastFeignRepeater(Groups groups) {
            return new FeignRepeater(groups);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(LoadBalancerFeignRequestTransformer.class)
    static class BalancedFeign {
        @Bean
        LoadBalancerFeignRequestTransformer regfastFeignMemberName() {
            return FeignRepeater::withName;
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass({GrpcChannelBuilderCustomizer.class, RegfastChannels.class})
    static class Grpc {
        @Bean
        GrpcChannelBuilderCustomizer<?> regfastChannelCustomizer(
                Client client, Environment environment) {
            return new GrpcChannelCustomizer<>(client, environment);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(GlobalFilter.class)
    static class ReactiveGateway {
        @Bean
        GlobalFilter regfastGatewayRepeater(Groups groups) {
            return new ReactiveGatewayRepeater(groups);
        }

        /** A filter without an order comes last, so no other one removes the name. */
        @Bean
        HttpHeadersFilter regfastGatewayMemberName() {
            return ReactiveGatewayRepeater::withName;
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(ProxyExchange.class)
    static class MvcGateway {
        @Bean
        static BeanPostProcessor regfastMvcGatewayInstaller() {
            return new MvcGatewayRepeater.Installer();
        }

        @Bean
        MvcGatewayRepeater.Marker regfastMvcGatewayMarker(Groups groups) {
            return new MvcGatewayRepeater.Marker(groups);
        }
    }
}
