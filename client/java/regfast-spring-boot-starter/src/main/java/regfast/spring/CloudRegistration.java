// SPDX-License-Identifier: MIT
package regfast.spring;

import java.net.URI;
import java.util.Map;
import org.springframework.cloud.client.serviceregistry.Registration;

/** This application as Spring Cloud sees it. Its address is a forecast until it has registered. */
final class CloudRegistration implements Registration {
    private final RegfastMember member;
    private final ServiceFactory services;

    CloudRegistration(RegfastMember member, ServiceFactory services) {
        this.member = member;
        this.services = services;
    }

    MemberInstance current() {
        String address =
                member.registration()
                        .map(regfast.Registration::address)
                        .orElseGet(services::expectedAddress);
        String withHost = address.startsWith(":") ? LocalHost.name() + address : address;
        return new MemberInstance(
                services.group(), services.group(), services.id(address), withHost, getMetadata());
    }

    @Override
    public String getInstanceId() {
        return current().getInstanceId();
    }

    @Override
    public String getServiceId() {
        return current().getServiceId();
    }

    @Override
    public String getHost() {
        return current().getHost();
    }

    @Override
    public int getPort() {
        return current().getPort();
    }

    @Override
    public boolean isSecure() {
        return current().isSecure();
    }

    @Override
    public URI getUri() {
        return current().getUri();
    }

    @Override
    public Map<String, String> getMetadata() {
        return services.metadata();
    }
}
