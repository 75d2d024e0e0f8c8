// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.ClientInterceptors;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.TlsChannelCredentials;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import io.grpc.stub.StreamObserver;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import regfast.Client;
import regfast.MatchOptions;
import regfast.grpc.RegfastChannels;

/**
 * Runs members and a channel for tests/system/java/test_grpc_channel.py. Its argument is the
 * registries. It answers each line of its input with one line. With RF_CERT and RF_KEY it uses TLS.
 */
public final class ChannelDriver {
    private static final Map<String, ?> RETRY_POLICY =
            Map.of(
                    "retryableStatusCodes",
                    List.of("UNAVAILABLE"),
                    "maxAttempts",
                    3.0,
                    "initialBackoff",
                    "0.01s",
                    "backoffMultiplier",
                    1.0,
                    "maxBackoff",
                    "0.01s");

    private final Client client;
    private final Map<String, EchoMember> members = new HashMap<>();
    private final Map<String, BlockingQueue<String>> pending = new HashMap<>();
    private final List<Thread> callers = new ArrayList<>();
    private final AtomicInteger calls = new AtomicInteger();
    private final ConcurrentLinkedQueue<String> failures = new ConcurrentLinkedQueue<>();
    private volatile boolean isLoading;
    private ManagedChannel channel;

    private ChannelDriver(Client client) {
        this.client = client;
    }

    public static void main(String[] arguments) throws Exception {
        try (Client client = Client.builder(arguments[0]).build()) {
            var driver = new ChannelDriver(client);
            var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                System.out.println(driver.run(line.split(" ", -1)).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private String run(String[] words) throws Exception {
        switch (words[0]) {
            case "serve" ->
                    members.put(
                            words[2],
                            new EchoMember(client, words[1], words[2], words[3], words[4]));
            case "leave" -> members.remove(words[1]).leave();
            case "refuse" -> members.get(words[1]).refusals.set(Integer.parseInt(words[2]));
            case "dial" -> dial(words[1], words[2]);
            case "hang-up" -> channel.shutdown().awaitTermination(1, TimeUnit.MINUTES);
            case "begin" -> begin(words[1], words[2], words[3]);
            case "hold" -> hold(words[1], words[2]);
            case "load" -> startLoad();
            default -> {
                return ask(words);
            }
        }
        return "";
    }

    private String ask(String[] words) throws InterruptedException {
        return switch (words[0]) {
            case "call" ->
                    call(words[1], String.join(" ", List.of(words).subList(2, words.length)));
            case "upload" ->
                    upload(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "next" -> pending.get(words[1]).take();
            case "refusals" -> members.get(words[1]).refusals.toString();
            case "runs" -> members.get(words[1]).runs.toString();
            case "state" -> channel.getState(true).name();
            case "calls" -> calls.toString();
            case "failures" -> stopLoad();
            default -> throw new IllegalArgumentException(words[0]);
        };
    }

    private void dial(String target, String variant) throws IOException {
        String certificate = System.getenv("RF_CERT");
        ChannelCredentials credentials =
                certificate == null
                        ? InsecureChannelCredentials.create()
                        : TlsChannelCredentials.newBuilder()
                                .trustManager(new File(certificate))
                                .build();
        ManagedChannelBuilder<?> builder = Grpc.newChannelBuilder(target, credentials);
        RegfastChannels.configure(builder, client);
        switch (variant) {
            case "direct" -> builder.directExecutor();
            case "round_robin" -> builder.defaultLoadBalancingPolicy(variant);
            case "hasty" -> builder.defaultServiceConfig(forAllMethods("timeout", "0.000001s"));
            case "retrying" ->
                    builder.defaultServiceConfig(forAllMethods("retryPolicy", RETRY_POLICY));
            default -> {}
        }
        if (channel != null) {
            channel.shutdownNow();
        }
        channel = builder.build();
    }

    private static Map<String, ?> forAllMethods(String setting, Object value) {
        return Map.of("methodConfig", List.of(Map.of("name", List.of(Map.of()), setting, value)));
    }

    private static CallOptions withKey(String key) {
        return CallOptions.DEFAULT.withOption(RegfastChannels.KEY, key);
    }

    /** Returns the id of the member that has answered, or the status. */
    private String call(String variant, String key) {
        CallOptions options =
                switch (variant) {
                    case "none", "header" -> CallOptions.DEFAULT;
                    case "bytes" ->
                            CallOptions.DEFAULT.withOption(
                                    RegfastChannels.BINARY_KEY, key.getBytes(UTF_8));
                    case "once" -> withKey(key).withOption(RegfastChannels.MAX_ATTEMPTS, 1);
                    case "brief" ->
                            withKey(key)
                                    .withOption(RegfastChannels.MAX_ATTEMPTS, 1)
                                    .withDeadlineAfter(1, TimeUnit.SECONDS);
                    case "zone" ->
                            withKey(key)
                                    .withOption(
                                            RegfastChannels.MATCH_OPTIONS,
                                            MatchOptions.inZone("b"));
                    case "wait" -> withKey(key).withWaitForReady();
                    case "deadline" ->
                            withKey(key)
                                    .withOption(RegfastChannels.MAX_ATTEMPTS, 1000)
                                    .withDeadlineAfter(200, TimeUnit.MILLISECONDS);
                    default -> withKey(key);
                };
        Channel through = channel;
        if (variant.equals("header")) {
            var headers = new Metadata();
            headers.put(RegfastChannels.KEY_HEADER, key);
            through =
                    ClientInterceptors.intercept(
                            channel, MetadataUtils.newAttachHeadersInterceptor(headers));
        }
        // Only a strict request is refused by other members, so a retry cannot hide a wrong pick.
        String request = variant.equals("strict") ? key : "";
        try {
            return ClientCalls.blockingUnaryCall(through, EchoMember.WHO, options, request);
        } catch (StatusRuntimeException e) {
            return e.getMessage();
        }
    }

    private void begin(String name, String variant, String key) {
        var results = new LinkedBlockingQueue<String>();
        pending.put(name, results);
        var _ =
                CompletableFuture.runAsync(
                        () -> results.add(call(variant, key)), task -> new Thread(task).start());
    }

    private StreamObserver<String> open(String key, BlockingQueue<String> results) {
        return ClientCalls.asyncBidiStreamingCall(
                channel.newCall(EchoMember.COUNT, withKey(key)),
                new StreamObserver<String>() {
                    @Override
                    public void onNext(String reply) {
                        results.add(reply);
                    }

                    @Override
                    public void onError(Throwable error) {
                        Status status = Status.fromThrowable(error);
                        results.add(status.getCode() + ": " + status.getDescription());
                    }

                    @Override
                    public void onCompleted() {}
                });
    }

    private void hold(String name, String key) {
        pending.put(name, new LinkedBlockingQueue<>());
        open(key, pending.get(name)).onNext("");
    }

    private String upload(String key, int count, int size) throws InterruptedException {
        var results = new LinkedBlockingQueue<String>();
        StreamObserver<String> requests = open(key, results);
        for (int i = 0; i < count; i++) {
            requests.onNext("x".repeat(size));
        }
        requests.onCompleted();
        return results.take();
    }

    private void startLoad() {
        isLoading = true;
        for (int i = 0; i < 4; i++) {
            Thread caller = new Thread(this::sendLoad);
            callers.add(caller);
            caller.start();
        }
    }

    private void sendLoad() {
        while (isLoading) {
            String result = call("strict", "key-" + calls.incrementAndGet());
            if (result.contains(":")) {
                failures.add(result);
            }
        }
    }

    private String stopLoad() throws InterruptedException {
        isLoading = false;
        for (Thread caller : callers) {
            caller.join();
        }
        return failures.stream().limit(5).toList().toString();
    }
}
