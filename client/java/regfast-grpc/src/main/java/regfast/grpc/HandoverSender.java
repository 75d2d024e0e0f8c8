// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.ChannelCredentials;
import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import regfast.Exclusive;

/**
 * Keeps a connection for a moment after its message, because a move takes many small ones.
 * Concurrent messages never share one, so an offer does not wait behind a transfer.
 */
final class HandoverSender implements Exclusive.Sender {
    private static final Executor AFTER_IDLE_TIME =
            CompletableFuture.delayedExecutor(2, TimeUnit.SECONDS, Runnable::run);

    private record Target(String group, String address) {}

    private record Idle(ManagedChannel channel, long since) {}

    private final Map<Target, Idle> idle = new ConcurrentHashMap<>();
    private final ChannelCredentials credentials;

    HandoverSender(ChannelCredentials credentials) {
        this.credentials = credentials;
    }

    @Override
    public String send(String group, String address, Exclusive.Message message)
            throws IOException, InterruptedException {
        Target target = new Target(group, address);
        Idle kept = idle.remove(target);
        ManagedChannel channel = kept != null ? kept.channel : open(target);
        boolean isKept = false;
        try {
            String reply = HandoverCall.send(channel, message);
            isKept = keep(target, channel);
            return reply;
        } finally {
            if (!isKept) {
                channel.shutdownNow();
            }
        }
    }

    private ManagedChannel open(Target target) {
        String uri = "dns:///" + target.address.replace("[", "%5B").replace("]", "%5D");
        return Grpc.newChannelBuilder(uri, credentials)
                .overrideAuthority(target.group.replaceAll("[^\\w.-]", "-"))
                .proxyDetector(peer -> null)
                .disableServiceConfigLookUp()
                .disableRetry()
                .build();
    }

    private boolean keep(Target target, ManagedChannel channel) {
        Idle entry = new Idle(channel, System.nanoTime());
        if (idle.putIfAbsent(target, entry) != null) {
            return false;
        }
        AFTER_IDLE_TIME.execute(() -> {
            if (idle.remove(target, entry)) {
                channel.shutdownNow();
            }
        });
        return true;
    }
}
