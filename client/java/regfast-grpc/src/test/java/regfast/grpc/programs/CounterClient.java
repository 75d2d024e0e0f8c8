// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannelBuilder;
import io.grpc.MethodDescriptor.MethodType;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.ClientCalls;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLParameters;
import regfast.Client;
import regfast.grpc.RegfastChannels;
import regfast.http.RoutingClient;

/**
 * Adds to each counter one request at a time, and once more after SIGTERM. It prints "KEY START END
 * ID COUNT", or "KEY START END error TEXT".
 */
final class CounterClient {
    private static final int HOT_KEYS = 5;
    private static final long PERIOD_MILLIS = 3000;
    private static final long HOT_PERIOD_MILLIS = 20;

    private final ScheduledExecutorService senders = Executors.newScheduledThreadPool(32);
    private final CountDownLatch finished = new CountDownLatch(Counters.KEYS);
    private final HttpClient http;
    private final Channel channel; // null unless it calls by gRPC

    CounterClient(Client client) throws IOException, GeneralSecurityException {
        ManagedChannelBuilder<?> grpc =
                Grpc.newChannelBuilder(
                        "regfast:///" + Counters.GROUP, InsecureChannelCredentials.create());
        channel = Counters.isSet("GRPC") ? RegfastChannels.configure(grpc, client).build() : null;
        HttpClient.Builder base = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1);
        if (Counters.isSet("TLS_CERT")) {
            SSLParameters parameters = new SSLParameters();
            parameters.setServerNames(List.of(new SNIHostName(Counters.GROUP)));
            base.sslContext(Counters.tls()).sslParameters(parameters);
        }
        http =
                new RoutingClient(
                        base.build(),
                        client.watch(Counters.GROUP),
                        request -> request.uri().getPath().replaceAll(".*/", ""));
    }

    void run() throws InterruptedException {
        for (int number = 0; number < Counters.KEYS; number++) {
            schedule(number, number * PERIOD_MILLIS / Counters.KEYS);
        }
        finished.await();
    }

    private void schedule(int number, long delay) {
        var _ = senders.schedule(() -> add(number), delay, MILLISECONDS);
    }

    private void add(int number) {
        boolean isLast = Counters.STOPPING.getCount() == 0;
        String key = Counters.key(number);
        String start = Counters.now();
        String reply = channel != null ? call(key) : send(key);
        System.out.println(String.join(" ", key, start, Counters.now(), reply));
        if (isLast) {
            finished.countDown();
        } else {
            schedule(number, number < HOT_KEYS ? HOT_PERIOD_MILLIS : PERIOD_MILLIS);
        }
    }

    private String call(String key) {
        CallOptions options = CallOptions.DEFAULT.withOption(RegfastChannels.KEY, key);
        try {
            return ClientCalls.blockingUnaryCall(
                            channel,
                            GrpcCounterServer.method("Add", MethodType.UNARY),
                            options,
                            key)
                    .strip();
        } catch (StatusRuntimeException e) {
            return "error " + e;
        }
    }

    private String send(String key) {
        String origin = (Counters.isSet("TLS_CERT") ? "https://" : "http://") + Counters.GROUP;
        HttpRequest request =
                HttpRequest.newBuilder(
                                URI.create(origin + Counters.text("CONTEXT_PATH") + "/" + key))
                        .timeout(Counters.duration("TIMEOUT", Duration.ofMinutes(1)))
                        .POST(HttpRequest.BodyPublishers.noBody())
                        .build();
        try {
            HttpResponse<String> response =
                    http.send(request, HttpResponse.BodyHandlers.ofString());
            return response.statusCode() == 200 ? response.body().strip() : "error " + response;
        } catch (IOException | InterruptedException | RuntimeException e) {
            return "error " + e;
        }
    }
}
