// SPDX-License-Identifier: MIT
package regfast.http;

import java.io.InputStream;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.function.UnaryOperator;
import regfast.Accept;
import regfast.Admission;
import regfast.MemberName;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Registration;
import regfast.internal.Checks;
import regfast.internal.exclusive.HttpSender;
import regfast.internal.handover.Admissions;
import regfast.internal.lease.LeasedRegistration;

/**
 * The rules of an HTTP server that serves only its own keys, for use in any framework's filter.
 * {@link OwnershipHandler} is such a filter.
 *
 * <p>A filter first checks {@link #acceptsName} and {@link #isTransfer}, before authentication and
 * limits on the size. It passes on a request that any member may serve, such as a health check. For
 * any other request it calls {@link #admit(byte[], String, UnaryOperator)}, and closes the
 * admission when the request has ended. It keeps {@link #MISDIRECTED_HEADER} out of the response to
 * an admitted request, which the client would otherwise repeat.
 *
 * <p>Let the server keep idle connections longer than its clients do. Otherwise a client may send a
 * POST on a connection that is being closed, and cannot know whether it was executed.
 */
public final class OwnershipGuard {
    /** Tells a refusal from a 421 of the application, whose handler may have had effects. */
    public static final String MISDIRECTED_HEADER = "Regfast-Misdirected";

    private static final String EVENT_STREAM = "text/event-stream";
    private static final String TEXT = "text/plain; charset=utf-8";

    /**
     * A response to write as it is.
     *
     * @param status the HTTP status
     * @param headers by name
     * @param body in ASCII
     */
    public record Reply(int status, Map<String, String> headers, String body) {}

    private final Registration member;
    private final String ownName;
    private final Semaphore waiting;
    private final Accept[] accept;

    /**
     * Creates a guard, and starts the member's watch. A token needs the grant {@code read}.
     *
     * @param maxWaiting how many threads may wait in {@link #admit} for keys that are on their way.
     *     Further requests for such keys are refused, and their clients repeat them. Give half of
     *     the server's threads, so that the transfer for which they wait finds a thread.
     * @param accept lets the member serve keys that it does not own
     * @throws IllegalArgumentException if {@code accept} is given for an exclusive member
     */
    public OwnershipGuard(Registration member, int maxWaiting, Accept... accept) {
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
        this.waiting = new Semaphore(Checks.range("maxWaiting", maxWaiting, 0, Integer.MAX_VALUE));
        this.accept = accept.clone();
        member.watch();
    }

    /** Returns the member whose keys it guards. */
    public Registration member() {
        return member;
    }

    /**
     * Returns false if a request is meant for another member, and must get {@link #refusalOfName}.
     * Hide the header from the application, which could pass it on to another service.
     *
     * @param name the last value of the header {@link MemberName#HEADER}, or null
     */
    public boolean acceptsName(String name) {
        return MemberName.isAccepted(name, ownName);
    }

    /**
     * Returns whether a request is a message of the exclusive handover, for {@link #receive}.
     *
     * @param path as it was sent, not decoded or normalized, and without the {@linkplain
     *     regfast.Exclusive.Builder#contextPath context path}
     */
    public boolean isTransfer(String method, String path) {
        return member.isExclusive() && method.equals("POST") && path.equals(HttpSender.PATH);
    }

    /** Takes the body of a transfer, as {@link Registration#receive} does. It blocks. */
    public Reply receive(InputStream body) {
        return replyOf(member.receive(body));
    }

    /** Blocks only until a message with entries has proved the secret. */
    CompletableFuture<Reply> receiveAsync(InputStream body) {
        if (member instanceof LeasedRegistration leased) {
            return leased.receiveBody(body).thenApply(reply -> replyOf(reply.word()));
        }
        return CompletableFuture.completedFuture(receive(body));
    }

    private static Reply replyOf(String word) {
        int status = regfast.internal.exclusive.rules.Reply.of(word).httpStatus();
        return new Reply(status, Map.of("Content-Type", TEXT), word);
    }

    /**
     * Admits a request as {@link Registration#acquire(byte[], Accept...)} does, and adds the cost 1
     * to the member's load. With the exclusive handover, a request whose method {@linkplain
     * #isReadOnly only reads} is {@linkplain Admission#markReadOnly marked} so, and is a stream if
     * it asks for an upgrade to a protocol other than HTTP/2 and TLS. See also {@link
     * #isEventStream}.
     *
     * @param header returns the value of a request's header, or null
     * @throws RegfastException for {@link #refusal}
     */
    public Admission admit(byte[] key, String method, UnaryOperator<String> header) {
        return await(admitAsync(key, method, header));
    }

    /**
     * Admits a request whose method is unknown. It is a stream if it asks for an upgrade, and
     * otherwise may write.
     */
    public Admission admit(byte[] key, UnaryOperator<String> header) {
        return await(admitAsync(key, header));
    }

    private Admission await(CompletableFuture<Admission> admission) {
        if (admission.isDone() || !member.isExclusive()) {
            return Admissions.await(admission);
        }
        if (!waiting.tryAcquire()) {
            if (admission.cancel(false)) {
                throw new RegfastException(Code.MISDIRECTED, "too many requests wait for keys");
            }
            return Admissions.await(admission);
        }
        try {
            return Admissions.await(admission);
        } finally {
            waiting.release();
        }
    }

    /**
     * Is like {@link #admit(byte[], String, UnaryOperator)}, but never blocks. Canceling the future
     * closes a late admission.
     */
    public CompletableFuture<Admission> admitAsync(
            byte[] key, String method, UnaryOperator<String> header) {
        if (!isReadOnly(method)) {
            return acquire(key, false);
        }
        CompletableFuture<Admission> admission = admitAsync(key, header);
        var _ = admission.thenAccept(Admission::markReadOnly);
        return admission;
    }

    /** Is like {@link #admit(byte[], UnaryOperator)}, but never blocks. */
    public CompletableFuture<Admission> admitAsync(byte[] key, UnaryOperator<String> header) {
        return acquire(key, member.isExclusive() && isUpgrade(header));
    }

    private CompletableFuture<Admission> acquire(byte[] key, boolean isStream) {
        CompletableFuture<Admission> admission = member.acquireAsync(key, isStream, accept);
        var _ = admission.thenRun(() -> member.served(key, 1));
        return admission;
    }

    /** Returns whether a method is GET, HEAD or OPTIONS. A request with any other may write. */
    public static boolean isReadOnly(String method) {
        return method.equals("GET") || method.equals("HEAD") || method.equals("OPTIONS");
    }

    static boolean isUpgrade(UnaryOperator<String> header) {
        // Common clients offer HTTP/2 or TLS with every ordinary request.
        String upgrade = header.apply("Upgrade");
        return upgrade != null && !upgrade.startsWith("h2c") && !upgrade.startsWith("TLS/");
    }

    /**
     * Returns whether a response makes its request a {@linkplain Admission#markStream stream}.
     *
     * @param contentType of the response, or null
     */
    public static boolean isEventStream(String method, String contentType) {
        return method.equals("GET")
                && contentType != null
                && contentType.regionMatches(true, 0, EVENT_STREAM, 0, EVENT_STREAM.length());
    }

    /**
     * Returns the response to an admitted request that was ended because its key has to move. It
     * has the status 503, and is no refusal, because the request may have had effects.
     */
    public static Reply cancellation() {
        return new Reply(
                503,
                Map.of("Content-Type", TEXT),
                "regfast: the request was canceled, because its key is moving to another member\n");
    }

    /**
     * Returns the response to a request that was not admitted. It has the status 421 and the header
     * {@code Regfast-Misdirected: 1} if the client should repeat it at the owner, 400 if the key is
     * too long, and 503 if this member cannot find the owner. It names no address, since a proxy
     * may pass it to a visitor.
     */
    public static Reply refusal(RegfastException error) {
        return switch (error.code()) {
            case MISDIRECTED, NOT_FOUND, CLOSED, DELETED ->
                    misdirected("regfast: this member does not own the key; retry at its owner\n");
            case INVALID ->
                    new Reply(
                            400,
                            Map.of("Content-Type", TEXT),
                            "regfast: the key is invalid; it may have at most "
                                    + Checks.MAX_KEY_SIZE
                                    + " bytes\n");
            default ->
                    new Reply(
                            503,
                            Map.of("Content-Type", TEXT),
                            "regfast: this member cannot find the owner of the key; see its log\n");
        };
    }

    /**
     * Returns the response to a request that is meant for another member. Its client repeats it.
     */
    public static Reply refusalOfName() {
        return misdirected(
                "regfast: the header Regfast-Member names another member, which may have had this"
                        + " address\n");
    }

    private static Reply misdirected(String text) {
        return new Reply(
                421,
                Map.of(MISDIRECTED_HEADER, "1", "Cache-Control", "no-store", "Content-Type", TEXT),
                text);
    }
}
