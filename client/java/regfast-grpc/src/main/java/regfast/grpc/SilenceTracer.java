// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import java.util.concurrent.TimeUnit;

/**
 * Traces all calls on one connection, and notices when they get no reply. After a partition, such a
 * connection would wait for TCP's next retransmission, for up to two minutes.
 */
final class SilenceTracer extends ClientStreamTracer {
    private static final long LIMIT_NANOS = TimeUnit.SECONDS.toNanos(30);

    /** When the first call began since the member has last sent anything, or null. */
    private volatile Long awaitedSince;

    boolean isSilent() {
        Long since = awaitedSince;
        return since != null && System.nanoTime() - since > LIMIT_NANOS;
    }

    @Override
    public void outboundHeaders() {
        if (awaitedSince == null) {
            awaitedSince = System.nanoTime();
        }
    }

    @Override
    public void inboundHeaders() {
        awaitedSince = null;
    }

    @Override
    public void inboundMessage(int number) {
        awaitedSince = null;
    }

    @Override
    public void inboundTrailers(Metadata trailers) {
        awaitedSince = null;
    }
}
