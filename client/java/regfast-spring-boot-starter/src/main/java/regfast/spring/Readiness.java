// SPDX-License-Identifier: MIT
package regfast.spring;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.LinkedHashSet;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroup;
import org.springframework.boot.health.actuate.endpoint.HealthEndpointGroups;
import org.springframework.boot.health.contributor.Health;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import regfast.Registration;

/**
 * The health indicator for the readiness of an exclusive member. Only the health group "readiness"
 * has it. The member's own check never sees it, because a member must be healthy to become ready.
 */
final class Readiness {
    private static final String INDICATOR = "regfastReadiness";
    private static final ThreadLocal<Boolean> IS_OWN_CHECK = ThreadLocal.withInitial(() -> false);

    private Readiness() {}

    /** The bean may be null. */
    static Health of(RegfastMember bean) {
        if (bean == null || bean.isStandalone() || IS_OWN_CHECK.get()) {
            return Health.unknown().build();
        }
        Optional<Registration> member = bean.registration();
        Optional<String> error =
                member.isEmpty()
                        ? Optional.of("the member has not registered yet")
                        : member.get().readinessError().map(Throwable::getMessage);
        if (error.isEmpty()) {
            return Health.up().build();
        }
        return Health.outOfService().withDetail("error", error.get()).build();
    }

    /** Runs the member's own check, which may follow the group "readiness". */
    static Optional<String> ignoredIn(HealthMonitor.Check check) {
        IS_OWN_CHECK.set(true);
        try {
            return check.failure();
        } finally {
            IS_OWN_CHECK.remove();
        }
    }

    /**
     * Wraps Actuator's health groups. A proxy keeps their further interfaces, by which Spring
     * Security finds the paths of the probes.
     */
    static HealthEndpointGroups confine(HealthEndpointGroups groups) {
        return (HealthEndpointGroups) new Confinement(groups, groups.get("readiness")).proxy();
    }

    /** Stands for all groups, or for one of them. */
    private record Confinement(Object target, HealthEndpointGroup readiness)
            implements InvocationHandler {
        Object proxy() {
            return Proxy.newProxyInstance(
                    target.getClass().getClassLoader(), ClassUtils.getAllInterfaces(target), this);
        }

        @Override
        @SuppressWarnings("ReferenceEquality") // This method implements equals for the proxy.
        public Object invoke(Object proxy, Method method, Object[] arguments) {
            if (ReflectionUtils.isEqualsMethod(method)) {
                return proxy == arguments[0];
            }
            if (method.getName().equals("isMember") && INDICATOR.equals(arguments[0])) {
                return target.equals(readiness);
            }
            return wrap(ReflectionUtils.invokeMethod(method, target, arguments));
        }

        private Object wrap(Object result) {
            if (result instanceof Set<?> set) {
                return set.stream()
                        .map(this::wrap)
                        .collect(Collectors.toCollection(LinkedHashSet::new));
            }
            return result instanceof HealthEndpointGroup
                    ? new Confinement(result, readiness).proxy()
                    : result;
        }
    }
}
