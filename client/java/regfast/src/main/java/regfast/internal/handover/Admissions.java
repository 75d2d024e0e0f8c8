// SPDX-License-Identifier: MIT
package regfast.internal.handover;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import regfast.Admission;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Errors;

/** Handles the futures of admissions so that none stays open without a request. */
public final class Admissions {
    /** Keeps no key, and runs no action. */
    public static final Admission NONE =
            new Admission() {
                @Override
                public boolean isKeyMoved() {
                    return false;
                }

                @Override
                public void onKeyMoved(Runnable action) {}

                @Override
                public void onOverdue(Runnable action) {}

                @Override
                public void close() {}
            };

    private Admissions() {}

    /** Waits for an admission. An interrupt refuses the request, and stays set. */
    public static Admission await(CompletableFuture<Admission> admission) {
        try {
            return admission.get();
        } catch (ExecutionException e) {
            if (e.getCause() instanceof RuntimeException unchecked) {
                throw unchecked;
            }
            throw new IllegalStateException(e.getCause());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            admission.cancel(false);
            var _ = admission.thenAccept(Admission::close);
            throw new RegfastException(Code.MISDIRECTED, "the wait for a key was interrupted", e);
        }
    }

    /** Returns a future with the same outcome. If that is canceled, a late admission is closed. */
    static CompletableFuture<Admission> cancelable(CompletableFuture<Admission> from) {
        CompletableFuture<Admission> to = new CompletableFuture<>();
        var _ =
                from.whenComplete((admission, error) -> {
                    if (error != null) {
                        to.completeExceptionally(Errors.unwrap(error));
                    } else if (!to.complete(admission)) {
                        admission.close();
                    }
                });
        return to;
    }
}
