// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.Attributes;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.concurrent.Executor;
import regfast.Client;

/**
 * Only tells the balancer which group to watch. It gives no addresses, so that no other policy can
 * spread the calls, and no service config, which would replace that of the user.
 */
final class GroupResolver extends NameResolver {
    static final Args.Key<Client> CLIENT = Args.Key.create("regfast.client");
    static final Attributes.Key<Group> GROUP = Attributes.Key.create("regfast.group");

    private final Group group;

    /** The executor is the channel's own for blocking tasks. */
    record Group(Client client, String name, Executor executor) {
        /** Other policies show this in their error. */
        @Override
        public String toString() {
            return name + ", which needs the load balancing policy " + RegfastChannels.SCHEME;
        }
    }

    private GroupResolver(Group group) {
        this.group = group;
    }

    @Override
    public String getServiceAuthority() {
        try {
            return new URI(null, group.name, null, null, null).getRawAuthority();
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException(
                    "group '" + group.name + "' is no valid authority; use overrideAuthority", e);
        }
    }

    @Override
    public void start(Listener2 listener) {
        Attributes attributes = Attributes.newBuilder().set(GROUP, group).build();
        listener.onResult(ResolutionResult.newBuilder().setAttributes(attributes).build());
    }

    @Override
    public void shutdown() {}

    static final class Provider extends NameResolverProvider {
        @Override
        public NameResolver newNameResolver(URI target, Args args) {
            if (!RegfastChannels.SCHEME.equals(target.getScheme())) {
                return null;
            }
            String path = target.getPath();
            if (target.getAuthority() != null || path == null || path.length() < 2) {
                throw new IllegalArgumentException(
                        "target '" + target + "': expected regfast:///GROUP, with three slashes");
            }
            Client client = args.getArg(CLIENT);
            if (client == null) {
                throw new IllegalArgumentException(
                        "target '" + target + "': pass the builder to RegfastChannels.configure");
            }
            return new GroupResolver(
                    new Group(client, path.substring(1), args.getOffloadExecutor()));
        }

        @Override
        public String getDefaultScheme() {
            return RegfastChannels.SCHEME;
        }

        @Override
        protected boolean isAvailable() {
            return true;
        }

        /** The provider with the highest priority gets all targets without a scheme. DNS has 5. */
        @Override
        protected int priority() {
            return 4;
        }
    }
}
