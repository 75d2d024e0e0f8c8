// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.Context;
import io.grpc.Contexts;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.ServerCall;
import io.grpc.ServerCallHandler;
import io.grpc.ServerInterceptor;
import io.grpc.StatusRuntimeException;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Semaphore;
import regfast.Accept;
import regfast.Admission;
import regfast.MemberName;
import regfast.RegfastException;
import regfast.Registration;

/**
 * Refuses calls with UNAVAILABLE unless this member should serve their key, so that clients repeat
 * them at the owner. Other calls add the cost 1 to the member's load. While the registries are
 * unreachable, it goes by the last copy of the group. A token needs the grant {@code read}.
 *
 * <p>It also refuses a call with another {@link MemberName}, and hides that header from the
 * handler. A handler that checks keys itself ends its call with a {@link #refusal}.
 *
 * <p>The key of a stream is that of its first message that has one. When the member loses that key,
 * the stream ends with UNAVAILABLE, and its handler sees a cancellation.
 *
 * <p>With the {@link regfast.Exclusive} handover, the key stays at this member until the call is
 * closed or canceled, and its listener has returned. A canceled unary call keeps it until its
 * handler closes the call, for at most the handover timeout. For other work on other threads,
 * retain the {@link #admission}. If the key has to move, the context of a unary call is canceled
 * after the handover timeout. Clients do not repeat an admitted call that fails, whatever its
 * status. A key above 65264 bytes is refused with INVALID_ARGUMENT. Add the {@link HandoverService}
 * to the server too.
 */
public final class OwnershipInterceptor implements ServerInterceptor {
    /**
     * Finds the key of a call. The client's call option only routes the call, and is not sent. So
     * the server checks the key that its handler will use, whichever client has made the call.
     */
    @FunctionalInterface
    public interface KeyFunction {
        /** Returns the key, or null if any member may serve the request, such as a health check. */
        byte[] keyOf(Metadata headers, Object request);
    }

    private static final Context.Key<AdmittedCall<?, ?>> CALL = Context.key("regfast-call");

    private final Registration member;
    private final String ownName;
    private final KeyFunction keyFunction;
    private final Accept[] accept;
    private final Semaphore waiting;

    /**
     * Creates an interceptor, and starts the member's watch.
     *
     * @param accept lets the member serve keys that it does not own, in all calls
     * @throws IllegalArgumentException if {@code accept} is given for an exclusive member
     */
    public OwnershipInterceptor(Registration member, KeyFunction keyFunction, Accept... accept) {
        this(member, keyFunction, accept.clone(), Integer.MAX_VALUE);
    }

    private OwnershipInterceptor(
            Registration member, KeyFunction keyFunction, Accept[] accept, int maxWaiting) {
        if (member.isExclusive() && accept.length > 0) {
            throw new IllegalArgumentException(
                    "Accept."
                            + accept[0]
                            + " with the exclusive handover: writes to keys that the"
                            + " member does not hold would be lost; remove it, or call acquire for"
                            + " reads");
        }
        this.member = member;
        this.ownName = MemberName.of(member);
        this.keyFunction = keyFunction;
        this.accept = accept;
        this.waiting = new Semaphore(maxWaiting);
        member.watch();
    }

    /**
     * Returns an interceptor in which only so many threads wait for keys that are on their way.
     * Further calls for such keys are refused. If the server's executor has a bound, give half of
     * it, so that the transfer for which they wait finds a thread. gRPC's default has no bound.
     */
    public OwnershipInterceptor withMaxWaiting(int maxWaiting) {
        if (maxWaiting < 0) {
            throw new IllegalArgumentException(
                    "maxWaiting " + maxWaiting + ": must not be negative");
        }
        return new OwnershipInterceptor(member, keyFunction, accept, maxWaiting);
    }

    /**
     * Returns the admission of the call in the current context, if it has a key. Do not close it,
     * but {@linkplain Admission#retain retain} it for work that may outlive the call.
     */
    public static Optional<Admission> admission() {
        return Optional.ofNullable(CALL.get()).map(AdmittedCall::admission);
    }

    /**
     * Returns the error with which a handler refuses its call, so that the client repeats it at the
     * key's owner. Pass it to {@code onError}. The call must have had no effect. The status is
     * UNAVAILABLE. For a reason with the code {@code INVALID} it is INVALID_ARGUMENT, and the call
     * is not repeated. Neither is a call whose key an exclusive member's interceptor has admitted.
     *
     * @param reason is usually an exception of {@link Registration#acquire}
     */
    public static StatusRuntimeException refusal(Registration member, RegfastException reason) {
        return Refusals.of(MemberName.of(member), reason);
    }

    @Override
    public <Q, R> ServerCall.Listener<Q> interceptCall(
            ServerCall<Q, R> call, Metadata headers, ServerCallHandler<Q, R> next) {
        MethodDescriptor<Q, R> method = call.getMethodDescriptor();
        if (HandoverService.METHOD.getFullMethodName().equals(method.getFullMethodName())) {
            return next.startCall(call, headers);
        }
        String name = Objects.requireNonNullElse(headers.get(NameSender.HEADER), ownName);
        if (!MemberName.isAccepted(name, ownName)) {
            String text =
                    "the header regfast-member names another member, which may have had this address";
            StatusRuntimeException refusal =
                    Refusals.of(
                            name, new RegfastException(RegfastException.Code.MISDIRECTED, text));
            call.close(refusal.getStatus(), refusal.getTrailers());
            return new ServerCall.Listener<>() {};
        }
        // The handler may pass its headers on to another service.
        headers.discardAll(NameSender.HEADER);
        boolean isStream = method.getType() != MethodDescriptor.MethodType.UNARY;
        Context.CancellableContext context = Context.current().withCancellation();
        AdmittedCall<Q, R> admitted = new AdmittedCall<>(call, context, name, isStream, member);
        return admitted.listen(
                Contexts.interceptCall(context.withValue(CALL, admitted), admitted, headers, next),
                request -> admit(keyFunction.keyOf(headers, request), isStream));
    }

    /**
     * Returns null without a key. It waits on the server's own thread, where other interceptors may
     * have set up the call's thread-local state.
     */
    private Admission admit(byte[] key, boolean isStream) {
        if (key == null) {
            return null;
        }
        CompletableFuture<Admission> future = member.acquireAsync(key, isStream, accept);
        boolean hasPermit = !future.isDone() && waiting.tryAcquire();
        if (!hasPermit && future.cancel(false)) {
            throw new RegfastException(
                    RegfastException.Code.MISDIRECTED, "too many calls wait for keys");
        }
        try {
            Admission admission = future.join();
            member.served(key, 1);
            return admission;
        } catch (CompletionException e) {
            throw e.getCause() instanceof RuntimeException unchecked ? unchecked : e;
        } finally {
            waiting.release(hasPermit ? 1 : 0);
        }
    }
}
