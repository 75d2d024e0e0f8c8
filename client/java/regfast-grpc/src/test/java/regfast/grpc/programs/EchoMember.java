// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.CallOptions;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.InsecureServerCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerCallHandler;
import io.grpc.ServerCredentials;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.TlsServerCredentials;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import io.grpc.stub.ServerCalls;
import io.grpc.stub.StreamObserver;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import regfast.Client;
import regfast.MemberName;
import regfast.RegfastException;
import regfast.Registration;
import regfast.Service;
import regfast.grpc.OwnershipInterceptor;

/**
 * A member of {@link ChannelDriver} that answers with its id. Its zone has the same name. The
 * property {@code intercept} adds our interceptor, and {@code announce} replaces the registered
 * address.
 */
final class EchoMember {
    /**
     * The request is a key that the member must own, or empty. "hang" gets no reply in the first
     * run, "fail:TEXT" ends with UNAVAILABLE, and "ask:ADDRESS" with the refusal of the member at
     * that address.
     */
    static final MethodDescriptor<String, String> WHO = method("Who", MethodType.UNARY);

    /** An empty message is answered at once. The end is answered with the number of messages. */
    static final MethodDescriptor<String, String> COUNT =
            method("Count", MethodType.BIDI_STREAMING);

    /** The number of calls that it will refuse. */
    final AtomicInteger refusals = new AtomicInteger();

    /** How often the unary handler has run. */
    final AtomicInteger runs = new AtomicInteger();

    private final String id;
    private final Server server;
    private volatile Registration registration;
    private volatile OwnershipInterceptor interceptor;

    private static final class Text implements MethodDescriptor.Marshaller<String> {
        @Override
        public InputStream stream(String value) {
            return new ByteArrayInputStream(value.getBytes(UTF_8));
        }

        @Override
        public String parse(InputStream stream) {
            try {
                return new String(stream.readAllBytes(), UTF_8);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }

    EchoMember(Client client, String group, String id, String address, String placement)
            throws IOException {
        this.id = id;
        String certificate = System.getenv("RF_CERT");
        ServerCredentials credentials =
                certificate == null
                        ? InsecureServerCredentials.create()
                        : TlsServerCredentials.create(
                                new File(certificate), new File(System.getenv("RF_KEY")));
        String[] parts = address.split(":", -1);
        var local =
                new InetSocketAddress(
                        InetAddress.getAllByName(parts[0])[0], Integer.parseInt(parts[1]));
        server =
                NettyServerBuilder.forAddress(local, credentials)
                        .addService(
                                ServerServiceDefinition.builder("test.Echo")
                                        .addMethod(WHO, ServerCalls.asyncUnaryCall(this::who))
                                        .addMethod(
                                                COUNT,
                                                ServerCalls.asyncBidiStreamingCall(Counter::new))
                                        .build())
                        .intercept(this::intercept)
                        .build()
                        .start();
        registration =
                client.register(
                        Service.builder(
                                        group,
                                        id,
                                        System.getProperty(
                                                "announce", parts[0] + ":" + server.getPort()))
                                .placement(placement)
                                .metadata(Map.of("zone", id))
                                .ttl(Duration.ofSeconds(Long.getLong("ttl", 600)))
                                .drainDelay(Duration.ofMillis(300))
                                .startUnhealthy(true)
                                .build());
        if (Boolean.getBoolean("intercept")) {
            interceptor =
                    new OwnershipInterceptor(
                            registration,
                            (headers, request) ->
                                    request.equals("") ? null : ((String) request).getBytes(UTF_8));
        }
        registration.watch().ready().join();
        registration.setHealthy();
        registration.registered().join();
    }

    private static MethodDescriptor<String, String> method(String name, MethodType type) {
        return MethodDescriptor.newBuilder(new Text(), new Text())
                .setFullMethodName("test.Echo/" + name)
                .setType(type)
                .build();
    }

    void leave() throws InterruptedException {
        registration.shutdown().join();
        server.shutdown().awaitTermination();
    }

    private <Q, R> ServerCall.Listener<Q> intercept(
            ServerCall<Q, R> call, Metadata headers, ServerCallHandler<Q, R> next) {
        return interceptor == null
                ? next.startCall(call, headers)
                : interceptor.interceptCall(call, headers, next);
    }

    /** Passes the other member's error on with its trailers, as handlers usually do. */
    private static void ask(String address, StreamObserver<String> replies) {
        var headers = new Metadata();
        headers.put(
                Metadata.Key.of(MemberName.HEADER, Metadata.ASCII_STRING_MARSHALLER), "mail/dead");
        ManagedChannel channel =
                Grpc.newChannelBuilder(address, InsecureChannelCredentials.create())
                        .intercept(MetadataUtils.newAttachHeadersInterceptor(headers))
                        .build();
        ClientCalls.asyncUnaryCall(channel.newCall(WHO, CallOptions.DEFAULT), "", replies);
        channel.shutdown();
    }

    private void who(String key, StreamObserver<String> replies) {
        if (runs.incrementAndGet() == 1 && key.equals("hang")) {
            return;
        }
        if (key.startsWith("fail:")) {
            replies.onError(Status.UNAVAILABLE.withDescription(key.substring(5)).asException());
        } else if (key.startsWith("ask:")) {
            ask(key.substring(4), replies);
        } else if (key.equals("executed")) {
            Metadata trailers = new Metadata();
            trailers.put(
                    Metadata.Key.of("grpc-retry-pushback-ms", Metadata.ASCII_STRING_MARSHALLER),
                    "-1");
            String count = String.valueOf(refusals.incrementAndGet());
            replies.onError(Status.UNAVAILABLE.withDescription(count).asException(trailers));
        } else if (!key.isEmpty() && !owns(key)) {
            replies.onError(refusal("misdirected"));
        } else {
            finish(replies, id);
        }
    }

    private StatusRuntimeException refusal(String text) {
        return OwnershipInterceptor.refusal(
                registration, new RegfastException(RegfastException.Code.MISDIRECTED, text));
    }

    private boolean owns(String key) {
        try {
            return registration.ownership(key).mine();
        } catch (RegfastException closed) {
            return false;
        }
    }

    private void finish(StreamObserver<String> replies, String reply) {
        if (refusals.getAndUpdate(count -> Math.max(count - 1, 0)) > 0) {
            replies.onError(refusal("refused"));
            return;
        }
        replies.onNext(reply);
        replies.onCompleted();
    }

    private final class Counter implements StreamObserver<String> {
        private final StreamObserver<String> replies;
        private int count;

        Counter(StreamObserver<String> replies) {
            this.replies = replies;
        }

        @Override
        public void onNext(String message) {
            count++;
            if (message.isEmpty()) {
                replies.onNext(id);
            }
        }

        @Override
        public void onError(Throwable error) {}

        @Override
        public void onCompleted() {
            finish(replies, id + " " + count);
        }
    }
}
