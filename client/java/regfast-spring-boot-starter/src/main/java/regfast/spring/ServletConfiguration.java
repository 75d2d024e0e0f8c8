// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.ServletContext;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.Ordered;
import org.springframework.core.PriorityOrdered;
import org.springframework.core.env.Environment;

/** The further beans of a member in a servlet container. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnProperty(name = "regfast.member.enabled", matchIfMissing = true)
@ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
class ServletConfiguration {
    /** Also precedes a filter of the application that has the highest precedence. */
    private static final class First<T extends Filter> extends FilterRegistrationBean<T>
            implements PriorityOrdered {}

    /** The classes for Tomcat must not be loaded unless this is true. */
    static boolean isTomcat(ServletContext context) {
        return context != null && context.getAttribute("org.apache.catalina.resources") != null;
    }

    static boolean isEmbeddedTomcat(ServletContext context, Environment environment) {
        return isTomcat(context) && environment.containsProperty("local.server.port");
    }

    @Bean
    FilterRegistrationBean<TransferFilter> regfastTransferFilter(
            RegfastMember member, Environment environment) {
        var registration = new First<TransferFilter>();
        registration.setFilter(new TransferFilter(member, environment));
        registration.setOrder(Ordered.HIGHEST_PRECEDENCE);
        return registration;
    }

    @Bean
    FilterRegistrationBean<MemberNameFilter> regfastMemberNameFilter(RegfastMember member) {
        var registration = new First<MemberNameFilter>();
        registration.setFilter(new MemberNameFilter(member));
        registration.setOrder(Ordered.HIGHEST_PRECEDENCE);
        return registration;
    }

    @Bean
    FilterRegistrationBean<OwnershipFilter> regfastOwnershipFilter(
            RegfastMember member, RegfastProperties properties, Environment environment) {
        int threads =
                Math.min(
                        environment.getProperty("server.tomcat.threads.max", Integer.class, 200),
                        environment.getProperty("server.jetty.threads.max", Integer.class, 200));
        int security = environment.getProperty("spring.security.filter.order", Integer.class, -100);
        var registration =
                new FilterRegistrationBean<>(new OwnershipFilter(member, properties, threads));
        registration.setOrder(security == Ordered.LOWEST_PRECEDENCE ? security : security + 1);
        registration.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ASYNC);
        return registration;
    }

    @Bean
    static BeanPostProcessor regfastKeyedTasks() {
        return new KeyedTasks();
    }

    @Bean
    ServiceFactory.Transport regfastTransport(
            ObjectProvider<ServletContext> contexts,
            ObjectProvider<SslBundles> bundles,
            Environment environment) {
        return (exclusive, isSecure) -> {
            ServletContext context = contexts.getObject();
            return exclusive.withHttpDefaults(
                    isSecure ? new MemberTls(environment, bundles.getIfAvailable()) : null,
                    isEmbeddedTomcat(context, environment) ? "" : context.getContextPath());
        };
    }
}
