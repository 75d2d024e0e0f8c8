// SPDX-License-Identifier: MIT
package regfast.spring;

import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.grpc.server.lifecycle.GrpcServerStartedEvent;
import regfast.Client;

/** The beans of a member. A child context with auto-configuration does not register again. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
class MemberConfiguration {
    @Bean
    @ConditionalOnMissingBean
    ServiceFactory regfastServiceFactory(RegfastProperties properties, ApplicationContext context) {
        return new ServiceFactory(properties.member(), context);
    }

    @Bean
    @ConditionalOnMissingBean
    RegfastMember regfastMember(
            Client client,
            RegfastProperties properties,
            ServiceFactory services,
            ApplicationContext context) {
        return new RegfastMember(client, properties.member(), services, context);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    static class Servlet {
        @Bean
        OwnershipFilter regfastOwnershipFilter(
                RegfastMember member, RegfastProperties properties, Environment environment) {
            int threads =
                    Math.min(
                            environment.getProperty(
                                    "server.tomcat.threads.max", Integer.class, 200),
                            environment.getProperty(
                                    "server.jetty.threads.max", Integer.class, 200));
            return new OwnershipFilter(member, properties, threads);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
    @ConditionalOnClass(GrpcServerStartedEvent.class)
    static class Grpc {
        private final ServiceFactory services;

        Grpc(ServiceFactory services) {
            this.services = services;
        }

        @EventListener
        void onStarted(GrpcServerStartedEvent event) {
            services.grpcServerStarted(event.getPort());
        }
    }
}
