// SPDX-License-Identifier: MIT
package regfast.spring;

import java.util.Locale;
import org.springframework.cloud.client.serviceregistry.Registration;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;

/** Controls this application's own registration, also for Actuator's endpoint serviceregistry. */
record CloudServiceRegistry(RegfastMember member) implements ServiceRegistry<Registration> {
    @Override
    public void register(Registration registration) {
        memberOf(registration).register();
    }

    @Override
    public void deregister(Registration registration) {
        memberOf(registration).deregister();
    }

    @Override
    public void setStatus(Registration registration, String status) {
        switch (status.toUpperCase(Locale.ROOT)) {
            case "UP" -> memberOf(registration).setOutOfService(false);
            case "OUT_OF_SERVICE", "DOWN" -> memberOf(registration).setOutOfService(true);
            default ->
                    throw new IllegalArgumentException(
                            "status '" + status + "': expected UP, OUT_OF_SERVICE or DOWN");
        }
    }

    @Override
    @SuppressWarnings({"unchecked", "TypeParameterUnusedInFormals"}) // as in the interface
    public <T> T getStatus(Registration registration) {
        return (T) memberOf(registration).status();
    }

    /** The member leaves earlier, while the servers still run. */
    @Override
    public void close() {}

    private RegfastMember memberOf(Registration registration) {
        if (!member.instance().equals(registration)) {
            throw new IllegalArgumentException(
                    "registration of '"
                            + registration.getServiceId()
                            + "': expected the bean regfastRegistration; register other services with the bean regfast.Client");
        }
        return member;
    }
}
