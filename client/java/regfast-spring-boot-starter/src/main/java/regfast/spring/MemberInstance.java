// SPDX-License-Identifier: MIT
package regfast.spring;

import java.net.URI;
import java.util.Map;
import org.springframework.cloud.client.ServiceInstance;
import regfast.Member;
import regfast.MemberName;
import regfast.Owner;
import regfast.Watch;

/** A member as Spring Cloud sees it. */
record MemberInstance(
        String serviceId, String group, String id, String address, Map<String, String> metadata)
        implements ServiceInstance {
    /** The metadata whose value {@code true} says that the member serves HTTPS. */
    static final String SECURE = "secure";

    static ServiceInstance of(String serviceId, String group, Member member) {
        return new MemberInstance(
                serviceId, group, member.id(), member.address(), member.metadata());
    }

    static ServiceInstance of(String serviceId, Watch watch, Owner owner) {
        Map<String, String> metadata =
                watch.snapshot()
                        .flatMap(snapshot -> snapshot.member(owner.id()))
                        .map(Member::metadata)
                        .orElse(Map.of());
        return new MemberInstance(serviceId, watch.group(), owner.id(), owner.address(), metadata);
    }

    /**
     * Returns the {@link MemberName}. It has the group, of which the service id may be an alias.
     */
    String name() {
        return MemberName.of(group, id);
    }

    @Override
    public String getInstanceId() {
        return id;
    }

    @Override
    public String getServiceId() {
        return serviceId;
    }

    /** An IPv6 address keeps its brackets, because Spring copies the host into a URI. */
    @Override
    public String getHost() {
        return hasPort() ? address.substring(0, address.lastIndexOf(':')) : address;
    }

    @Override
    public int getPort() {
        if (!hasPort()) {
            return isSecure() ? 443 : 80;
        }
        return Integer.parseInt(address.substring(address.lastIndexOf(':') + 1));
    }

    /** A gossiping member may have any text as its address. */
    private boolean hasPort() {
        return address.lastIndexOf(':') > address.lastIndexOf(']');
    }

    @Override
    public boolean isSecure() {
        return "true".equals(metadata.get(SECURE));
    }

    @Override
    public URI getUri() {
        return URI.create((isSecure() ? "https://" : "http://") + address);
    }

    @Override
    public Map<String, String> getMetadata() {
        return metadata;
    }
}
