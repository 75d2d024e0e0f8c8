// SPDX-License-Identifier: MIT
package regfast.bench;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.CallOptions;
import io.grpc.EquivalentAddressGroup;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.InsecureServerCredentials;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.Server;
import io.grpc.ServerInterceptors;
import io.grpc.ServerServiceDefinition;
import io.grpc.StatusOr;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.ServerCalls;
import io.grpc.util.MutableHandlerRegistry;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import regfast.Client;
import regfast.Registration;
import regfast.Service;
import regfast.grpc.OwnershipInterceptor;
import regfast.grpc.RegfastChannels;

/**
 * Compares the rates of minimal gRPC calls through regfast and through round_robin. The same five
 * servers in this process answer both, in short turns. The argument is the registries.
 */
public final class CallRates {
    private static final int MEMBERS = 5;
    private static final int IN_FLIGHT = 32;
    private static final int CALLS_PER_TURN = 400;
    private static final int WARM_UP_ROUNDS = 200;
    private static final int ROUNDS = 401;
    private static final MethodDescriptor<byte[], byte[]> PLAIN = method("Plain");
    private static final MethodDescriptor<byte[], byte[]> CHECKED = method("Checked");

    private record Side(
            String name,
            ManagedChannel channel,
            MethodDescriptor<byte[], byte[]> method,
            boolean hasKeys) {}

    private CallRates() {}

    public static void main(String[] arguments) throws Exception {
        try (Client client = Client.builder(arguments[0]).build()) {
            var addresses = new ArrayList<EquivalentAddressGroup>();
            for (int i = 0; i < MEMBERS; i++) {
                addresses.add(serve(client, "member-" + i));
            }
            NameResolverRegistry.getDefaultRegistry().register(new FixedResolvers(addresses));
            ManagedChannel plain =
                    builder("fixed:///web").defaultLoadBalancingPolicy("round_robin").build();
            ManagedChannel routed =
                    RegfastChannels.configure(builder("regfast:///web"), client).build();
            List<Side> sides =
                    List.of(
                            new Side("round_robin", plain, PLAIN, false),
                            new Side("channel", routed, PLAIN, true),
                            new Side("channel_and_interceptor", routed, CHECKED, true));
            measure(sides, WARM_UP_ROUNDS);
            report(sides, measure(sides, ROUNDS));
        }
        System.exit(0);
    }

    /** Returns the calls a second of each side in each round. The order of the sides rotates. */
    private static double[][] measure(List<Side> sides, int rounds)
            throws ExecutionException, InterruptedException {
        double[][] rates = new double[sides.size()][rounds];
        for (int round = 0; round < rounds; round++) {
            for (int turn = 0; turn < sides.size(); turn++) {
                int side = (round + turn) % sides.size();
                long start = System.nanoTime();
                send(sides.get(side));
                rates[side][round] = CALLS_PER_TURN * 1e9 / (double) (System.nanoTime() - start);
            }
        }
        return rates;
    }

    private static void send(Side side) throws ExecutionException, InterruptedException {
        var calls = new ArrayDeque<Future<byte[]>>();
        for (int i = 0; i < CALLS_PER_TURN; i++) {
            String key = "user:" + i;
            CallOptions options =
                    side.hasKeys
                            ? CallOptions.DEFAULT.withOption(RegfastChannels.KEY, key)
                            : CallOptions.DEFAULT;
            calls.add(
                    ClientCalls.futureUnaryCall(
                            side.channel.newCall(side.method, options), key.getBytes(UTF_8)));
            if (calls.size() == IN_FLIGHT) {
                calls.remove().get();
            }
        }
        for (Future<byte[]> call : calls) {
            call.get();
        }
    }

    private static void report(List<Side> sides, double[][] rates) {
        for (int side = 0; side < sides.size(); side++) {
            double[] own = rates[side];
            double[] ratios = new double[own.length];
            Arrays.setAll(ratios, round -> own[round] / rates[0][round]);
            System.out.println(sides.get(side).name + " " + median(own) + " " + median(ratios));
        }
    }

    private static double median(double[] values) {
        return Arrays.stream(values).sorted().toArray()[values.length / 2];
    }

    private static ManagedChannelBuilder<?> builder(String target) {
        return Grpc.newChannelBuilder(target, InsecureChannelCredentials.create());
    }

    private static EquivalentAddressGroup serve(Client client, String id) throws IOException {
        var services = new MutableHandlerRegistry();
        InetAddress loopback = InetAddress.getLoopbackAddress();
        Server server =
                NettyServerBuilder.forAddress(
                                new InetSocketAddress(loopback, 0),
                                InsecureServerCredentials.create())
                        .fallbackHandlerRegistry(services)
                        .build()
                        .start();
        String address = loopback.getHostAddress() + ":" + server.getPort();
        Registration member = client.register(Service.builder("web", id, address).build());
        services.addService(echo(PLAIN));
        var ownership = new OwnershipInterceptor(member, (headers, request) -> (byte[]) request);
        services.addService(ServerInterceptors.intercept(echo(CHECKED), ownership));
        member.registered().join();
        return new EquivalentAddressGroup(new InetSocketAddress(loopback, server.getPort()));
    }

    private static ServerServiceDefinition echo(MethodDescriptor<byte[], byte[]> method) {
        ServerCalls.UnaryMethod<byte[], byte[]> echo =
                (request, replies) -> {
                    replies.onNext(request);
                    replies.onCompleted();
                };
        return ServerServiceDefinition.builder(method.getServiceName())
                .addMethod(method, ServerCalls.asyncUnaryCall(echo))
                .build();
    }

    private static MethodDescriptor<byte[], byte[]> method(String service) {
        return MethodDescriptor.newBuilder(new Bytes(), new Bytes())
                .setFullMethodName(service + "/Echo")
                .setType(MethodDescriptor.MethodType.UNARY)
                .build();
    }

    private static final class Bytes implements MethodDescriptor.Marshaller<byte[]> {
        @Override
        public InputStream stream(byte[] value) {
            return new ByteArrayInputStream(value);
        }

        @Override
        public byte[] parse(InputStream stream) {
            try {
                return stream.readNBytes(stream.available());
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }

    private static final class FixedResolvers extends NameResolverProvider {
        private final List<EquivalentAddressGroup> addresses;

        FixedResolvers(List<EquivalentAddressGroup> addresses) {
            this.addresses = addresses;
        }

        @Override
        public NameResolver newNameResolver(URI target, NameResolver.Args args) {
            return new NameResolver() {
                @Override
                public String getServiceAuthority() {
                    return "web";
                }

                @Override
                public void start(Listener2 listener) {
                    listener.onResult(
                            ResolutionResult.newBuilder()
                                    .setAddressesOrError(StatusOr.fromValue(addresses))
                                    .build());
                }

                @Override
                public void shutdown() {}
            };
        }

        @Override
        public String getDefaultScheme() {
            return "fixed";
        }

        @Override
        protected boolean isAvailable() {
            return true;
        }

        @Override
        protected int priority() {
            return 0;
        }
    }
}
