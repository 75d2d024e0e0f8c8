// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannelBuilder;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolverRegistry;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import regfast.Client;
import regfast.MatchOptions;

/**
 * Lets a channel dial {@code regfast:///GROUP}, and send each call to the owner of its key.
 *
 * <pre>{@code
 * var builder = Grpc.newChannelBuilder("regfast:///web", credentials);
 * ManagedChannel channel = RegfastChannels.configure(builder, client).build();
 * CartGrpc.newBlockingStub(channel).withOption(RegfastChannels.KEY, "alice").get(request);
 * }</pre>
 *
 * <p>A call waits for its owner or fails, but never goes to another member. A call without a key
 * goes to a random member of the ring, by weight. The channel connects to members on demand, and
 * without a proxy. With TLS it expects the group's name in their certificates; {@link
 * ManagedChannelBuilder#overrideAuthority} sets another.
 *
 * <p>When a member is listed as failed, its calls and streams end with {@code UNAVAILABLE}. Those
 * at a member that only drains, leaves or loses the key may finish.
 *
 * <p>A unary call runs its handler at most once, unless the channel's service config has a retry
 * policy. It is repeated only if it was not sent or a member has {@linkplain OwnershipInterceptor
 * refused} it: at once if its key has moved, and otherwise after pauses that add up to 2.4 seconds.
 * A stream is repeated after any {@code UNAVAILABLE} that comes before the response's headers,
 * while it has sent less than 256 KiB. As with gRPC's own retries, do not change a message after
 * sending it.
 */
public final class RegfastChannels {
    /** The scheme of a target, and the name of the load balancing policy. */
    public static final String SCHEME = "regfast";

    /**
     * The key of a call, which is hashed as UTF-8. It only routes the call and is not sent, so a
     * server checks the key that its handler will use.
     */
    public static final CallOptions.Key<String> KEY = CallOptions.Key.create("regfast.key");

    /** Is like {@link #KEY}, for a key of any bytes. It is used if the call has no other. */
    public static final CallOptions.Key<byte[]> BINARY_KEY =
            CallOptions.Key.create("regfast.binaryKey");

    /**
     * The header {@code regfast-key}, which has the key of a call without one of the options. It
     * reaches the server like any header, and gRPC allows only ASCII in it.
     */
    public static final Metadata.Key<String> KEY_HEADER =
            Metadata.Key.of("regfast-key", Metadata.ASCII_STRING_MARSHALLER);

    /**
     * Keeps a call with a key in a zone, or spreads its key if that is hot. The options are not
     * sent, so the members must be set to {@linkplain regfast.Accept accept} such calls.
     */
    public static final CallOptions.Key<MatchOptions> MATCH_OPTIONS =
            CallOptions.Key.createWithDefault("regfast.matchOptions", MatchOptions.NONE);

    /**
     * How often a call may be attempted, by default 5 times. A retry policy in the channel's
     * service config applies to each attempt.
     */
    public static final CallOptions.Key<Integer> MAX_ATTEMPTS =
            CallOptions.Key.createWithDefault("regfast.maxAttempts", 5);

    /** gRPC never lets a channel become idle if its timeout is at least this long. */
    private static final int NEVER_IDLE_DAYS = 30;

    static {
        // Service files would replace those of gRPC in a combined jar that does not merge them.
        NameResolverRegistry.getDefaultRegistry().register(new GroupResolver.Provider());
        LoadBalancerRegistry.getDefaultRegistry().register(new OwnerBalancer.Provider());
    }

    private RegfastChannels() {}

    /**
     * Prepares a builder whose target is {@code regfast:///GROUP}, and returns it. Call this once,
     * and do not set a load balancing policy afterward. The service config is left alone.
     *
     * <p>The channel watches the group from its first call until it is shut down. It never becomes
     * idle, because it would lose its copy of the group, and then need a registry for the next
     * call.
     *
     * @param client must stay open for as long as the channel is used
     */
    public static <T extends ManagedChannelBuilder<?>> T configure(T builder, Client client) {
        builder.setNameResolverArg(GroupResolver.CLIENT, Objects.requireNonNull(client, "client"));
        builder.defaultLoadBalancingPolicy(SCHEME);
        builder.idleTimeout(NEVER_IDLE_DAYS, TimeUnit.DAYS);
        builder.intercept(new Retries());
        return builder;
    }

    private static final class Retries implements ClientInterceptor {
        @Override
        public <Q, R> ClientCall<Q, R> interceptCall(
                MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
            return new RetryingCall<>(method, options, next);
        }
    }
}
