// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cloud.client.serviceregistry.AutoServiceRegistration;
import org.springframework.cloud.client.serviceregistry.Registration;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Fallback;
import org.springframework.context.event.EventListener;
import org.springframework.grpc.server.lifecycle.GrpcServerLifecycle;
import org.springframework.grpc.server.lifecycle.GrpcServerStartedEvent;
import regfast.Client;

/** The beans of a member. A child context with auto-configuration does not register again. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
class MemberConfiguration {
    private static final String AUTO_REGISTRATION =
            "spring.cloud.service-registry.auto-registration.enabled";

    /**
     * With AOT, only the bean shows what {@code @EnableDiscoveryClient} has said, and only the
     * properties show what was set after the build.
     */
    static boolean registersAutomatically(ApplicationContext context) {
        return context.containsBean("regfastAutoRegistration")
                && Stream.of(
                                AUTO_REGISTRATION,
                                "spring.cloud.service-registry.enabled",
                                Groups.DISCOVERY_ENABLED)
                        .allMatch(name ->
                                context.getEnvironment().getProperty(name, Boolean.class, true));
    }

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

    // Spring Cloud expects one bean of each of these types, so they yield to Eureka's in a
    // migration.

    @Bean
    @Fallback
    Registration regfastRegistration(RegfastMember member) {
        return member.instance();
    }

    @Bean
    @Fallback
    ServiceRegistry<Registration> regfastServiceRegistry(RegfastMember member) {
        return new CloudServiceRegistry(member);
    }

    @Bean
    @Fallback
    @ConditionalOnProperty(name = AUTO_REGISTRATION, matchIfMissing = true)
    AutoServiceRegistration regfastAutoRegistration() {
        return new AutoServiceRegistration() {};
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
    @ConditionalOnClass(GrpcServerStartedEvent.class)
    static class Grpc {
        private final ServiceFactory services;
        private final ConfigurableListableBeanFactory beans;

        Grpc(ServiceFactory services, ConfigurableListableBeanFactory beans) {
            this.beans = beans;
            this.services = services;
        }

        @EventListener
        void onStarted(GrpcServerStartedEvent event) {
            services.grpcServerStarted(event.getPort());
            // The server has the same lifecycle phase as the member, which must stop first.
            for (String server : beans.getBeanNamesForType(GrpcServerLifecycle.class)) {
                beans.registerDependentBean(server, "regfastMember");
            }
        }
    }
}
