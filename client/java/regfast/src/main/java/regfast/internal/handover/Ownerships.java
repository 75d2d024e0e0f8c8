// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import regfast.Accept;
import regfast.Admission;
import regfast.MatchOptions;
import regfast.Member;
import regfast.Owner;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Subscription;
import regfast.internal.Checks;
import regfast.internal.Errors;
import regfast.internal.exclusive.ExclusiveHandover;
import regfast.internal.lease.LeasedRegistration;
import regfast.internal.watch.GroupWatch;

/** Admits requests: by the held keys with the exclusive handover, and otherwise by the ring. */
public final class Ownerships {
    private Ownerships() {}

    public static CompletableFuture<Admission> byHeldKeys(
            LeasedRegistration member,
            ExclusiveHandover exclusive,
            byte[] key,
            boolean isStream,
            List<Accept> accept) {
        if (key.length > Checks.MAX_KEY_SIZE) {
            return failedFuture(Errors.keyTooLong(key));
        }
        CompletableFuture<Admission> held = exclusive.acquire(key, isStream);
        if (held.isDone() && !held.isCompletedExceptionally()) {
            return held;
        }
        CompletableFuture<Admission> inPool =
                held.isDone() ? held : member.watch().threads().inPool(held);
        CompletableFuture<Admission> result =
                Admissions.cancelable(
                        inPool.exceptionallyCompose(
                                refusal -> orAccepted(member, key, accept, refusal)));
        var _ = result.whenComplete((admission, error) -> held.cancel(false));
        return result;
    }

    public static CompletableFuture<Admission> byRing(
            LeasedRegistration member, byte[] key, boolean isStream, List<Accept> accept) {
        CompletableFuture<Admission> admission = checkRing(member, key, accept);
        if (!isStream) {
            return admission;
        }
        return Admissions.cancelable(
                admission.thenApply(none -> new Stream(member, key, accept).start()));
    }

    private static CompletableFuture<Admission> checkRing(
            LeasedRegistration member, byte[] key, List<Accept> accept) {
        return member.watch()
                .matchAsync(key, MatchOptions.NONE)
                .thenCompose(choice -> {
                    Owner owner = choice.owner();
                    if (owner.id().equals(member.service().id())
                            && owner.address().equals(member.address())) {
                        return completedFuture(Admissions.NONE);
                    }
                    String text =
                            "the key belongs to '"
                                    + owner.id()
                                    + "' at "
                                    + owner.address()
                                    + "; retry";
                    return orAccepted(
                            member, key, accept, new RegfastException(Code.MISDIRECTED, text));
                });
    }

    /** Passes a refusal on, unless an option covers the key. */
    private static CompletableFuture<Admission> orAccepted(
            LeasedRegistration member, byte[] key, List<Accept> accept, Throwable refusal) {
        Member self = accept.isEmpty() ? null : member.member().filter(Member::inRing).orElse(null);
        if (self == null || !Errors.is(Errors.unwrap(refusal), Code.MISDIRECTED)) {
            return failedFuture(refusal);
        }
        if (accept.contains(Accept.SPREAD)) {
            return completedFuture(Admissions.NONE);
        }
        return member.watch()
                .matchAsync(key, MatchOptions.inZone(self.zone()))
                .thenCompose(choice ->
                        choice.owner().id().equals(self.id())
                                ? completedFuture(Admissions.NONE)
                                : failedFuture(refusal));
    }

    /** Checks its key again after each change of the group. */
    private static final class Stream extends AbstractAdmission {
        private final LeasedRegistration member;
        private final byte[] key;
        private final List<Accept> accept;
        private Subscription changes;

        Stream(LeasedRegistration member, byte[] key, List<Accept> accept) {
            super(member.watch().threads().callbacks());
            this.member = member;
            this.key = key;
            this.accept = accept;
        }

        Admission start() {
            GroupWatch watch = member.watch();
            changes = watch.listen(this::check);
            check();
            return this;
        }

        private void check() {
            var _ =
                    checkRing(member, key, accept)
                            .exceptionally(refusal -> {
                                keyMoved();
                                return null;
                            });
        }

        @Override
        protected void release() {
            changes.close();
        }
    }
}
