// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import static java.lang.System.Logger.Level.WARNING;

import java.time.Duration;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import regfast.Member;
import regfast.Service;
import regfast.Transfer;
import regfast.internal.Deadline;
import regfast.internal.Task;
import regfast.internal.Threads;
import regfast.internal.ring.MovedKeys;
import regfast.internal.ring.Ring;

/** Calls the application's handover for one receiver until that succeeds, or is canceled. */
final class WarmTransfer implements Transfer {
    private static final Duration RETRY_DELAY = Duration.ofMillis(200);

    private final Member receiver;
    private final double share;
    private final MovedKeys lost;
    private Task task;
    private Future<?> timeout;
    private volatile boolean isCanceled;
    private volatile boolean isSent;

    WarmTransfer(Member receiver, double share, MovedKeys lost) {
        this.receiver = receiver;
        this.share = share;
        this.lost = lost;
    }

    @Override
    public String id() {
        return receiver.id();
    }

    @Override
    public String address() {
        return receiver.address();
    }

    @Override
    public boolean includes(byte[] key) {
        return receiver.id().equals(lost.otherId(key));
    }

    boolean isSent() {
        return isSent;
    }

    /** Returns whether a later plan has this same transfer. */
    boolean isFor(Member member, double keys) {
        return keys == share
                && Ring.isSameOwner(member, receiver)
                && member.nextWeight().equals(receiver.nextWeight())
                && member.since().equals(receiver.since());
    }

    void start(Service service, Threads threads, Semaphore slots, Runnable onSent) {
        Deadline deadline = Deadline.after(service.handoverTimeout());
        task = threads.submit(() -> run(service, deadline, slots, onSent));
        timeout = threads.schedule(service.handoverTimeout(), task::cancel);
    }

    void cancel() {
        isCanceled = true;
        timeout.cancel(false);
        task.cancel();
    }

    /** It does not rely on the interrupt alone, which the application may swallow. */
    private void run(Service service, Deadline deadline, Semaphore slots, Runnable onSent) {
        Exception error = null;
        try {
            while (!isCanceled && !deadline.hasPassed()) {
                slots.acquire();
                try {
                    service.handover().orElseThrow().send(this);
                    isSent = true;
                    onSent.run();
                    return;
                } catch (InterruptedException e) {
                    throw e;
                } catch (Exception e) {
                    error = e;
                } finally {
                    slots.release();
                }
                Thread.sleep(RETRY_DELAY);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        if (!isCanceled) {
            new MemberLog(service).log(WARNING, "the transfer to " + id() + " has failed", error);
        }
    }
}
