// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.InsecureChannelCredentials;
import io.grpc.InsecureServerCredentials;
import io.grpc.MethodDescriptor;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.ServerCredentials;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.TlsChannelCredentials;
import io.grpc.TlsServerCredentials;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.ServerCallStreamObserver;
import io.grpc.stub.ServerCalls;
import io.grpc.stub.StreamObserver;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import regfast.Exclusive;
import regfast.Registration;
import regfast.grpc.HandoverService;
import regfast.grpc.OwnershipInterceptor;
import regfast.internal.HostPort;

/**
 * Answers Counters/Add. Counters/Fail adds too, but ends with UNAVAILABLE. Counters/Follow adds
 * once and keeps its stream open; it prints "canceled KEY" at the end. Counters/Later prints "began
 * KEY", and adds on another thread once the key has to move.
 */
final class GrpcCounterServer implements Counters.Server {
    /** A StringValue of less than 128 bytes. */
    private static final class ShortText implements MethodDescriptor.Marshaller<String> {
        @Override
        public InputStream stream(String text) {
            return new ByteArrayInputStream(("\n" + (char) text.length() + text).getBytes(UTF_8));
        }

        @Override
        public String parse(InputStream in) {
            try {
                return new String(in.readAllBytes(), UTF_8).substring(2);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }

    private final int threads = Counters.number("THREADS", 128);
    private final NettyServerBuilder builder;
    private io.grpc.Server server;

    GrpcCounterServer(String address, Exclusive.Builder exclusive) throws IOException {
        ServerCredentials credentials = InsecureServerCredentials.create();
        exclusive.sender(HandoverService.sender(InsecureChannelCredentials.create()));
        if (Counters.isSet("TLS_CERT")) {
            File certificate = new File(Counters.text("TLS_CERT"));
            credentials =
                    TlsServerCredentials.create(certificate, new File(Counters.text("TLS_KEY")));
            exclusive.sender(
                    HandoverService.sender(
                            TlsChannelCredentials.newBuilder().trustManager(certificate).build()));
        }
        HostPort local = HostPort.parse(address).orElseThrow();
        builder =
                NettyServerBuilder.forAddress(
                                new InetSocketAddress(local.host(), local.port()), credentials)
                        .executor(Executors.newFixedThreadPool(threads));
    }

    static MethodDescriptor<String, String> method(String name, MethodType type) {
        return MethodDescriptor.newBuilder(new ShortText(), new ShortText())
                .setFullMethodName("Counters/" + name)
                .setType(type)
                .build();
    }

    @Override
    public void start(Registration member, CounterStore store) throws IOException {
        ServerServiceDefinition counters =
                ServerServiceDefinition.builder("Counters")
                        .addMethod(
                                method("Add", MethodType.UNARY),
                                ServerCalls.asyncUnaryCall((key, reply) -> {
                                    reply.onNext(store.add(key));
                                    reply.onCompleted();
                                }))
                        .addMethod(
                                method("Fail", MethodType.UNARY),
                                ServerCalls.asyncUnaryCall((key, reply) ->
                                        reply.onError(
                                                Status.UNAVAILABLE
                                                        .withDescription(store.add(key))
                                                        .asException())))
                        .addMethod(
                                method("Follow", MethodType.SERVER_STREAMING),
                                ServerCalls.asyncServerStreamingCall(
                                        (key, replies) -> follow(store, key, replies)))
                        .addMethod(
                                method("Later", MethodType.UNARY),
                                ServerCalls.asyncUnaryCall(
                                        (key, reply) -> addLater(store, key, reply)))
                        .build();
        OwnershipInterceptor interceptor =
                new OwnershipInterceptor(member, (headers, key) -> ((String) key).getBytes(UTF_8));
        server =
                builder.addService(counters)
                        .addService(new HandoverService(member))
                        .intercept(interceptor.withMaxWaiting(threads / 2))
                        .build()
                        .start();
    }

    private static void addLater(CounterStore store, String key, StreamObserver<String> reply) {
        OwnershipInterceptor.admission()
                .orElseThrow()
                .onKeyMoved(() -> {
                    reply.onNext(store.add(key));
                    reply.onCompleted();
                });
        System.out.println("began " + key);
    }

    private static void follow(CounterStore store, String key, StreamObserver<String> replies) {
        ((ServerCallStreamObserver<String>) replies)
                .setOnCancelHandler(() -> System.out.println("canceled " + key));
        replies.onNext(store.add(key));
    }

    @Override
    public void stop() throws InterruptedException {
        server.shutdown().awaitTermination(10, TimeUnit.SECONDS);
    }
}
