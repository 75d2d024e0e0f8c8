// SPDX-License-Identifier: MIT
package regfast.spring;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import org.springframework.cloud.client.ServiceInstance;
import reactor.core.publisher.Mono;
import regfast.Choice;
import regfast.MatchOptions;
import regfast.http.Route;

/**
 * Sends one request that has a key, and repeats it if a member has refused it, or if it could not
 * connect and its key has moved. No member has executed such a request, so its method does not
 * matter. {@link Route} has the rules.
 */
final class KeyedRequest {
    /** The largest body that a gateway keeps in memory for a repetition. */
    static final int MAX_BODY_BYTES = 256 * 1024;

    /** Names the method of the request that {@link OwnershipFilter} has refused. */
    static final String REFUSED_METHOD_HEADER = "Regfast-Refused-Method";

    /** One attempt of a blocking client. */
    interface Attempt<T> {
        T send() throws IOException;
    }

    /** Tells whether a response is a refusal. */
    interface Refusal<T> {
        boolean is(T response) throws IOException;
    }

    private final String serviceId;
    private final Groups.Group group;
    private final Route route;
    private volatile CompletableFuture<Choice> chosen;

    KeyedRequest(String serviceId, Groups.Group group, byte[] key) {
        this.serviceId = serviceId;
        this.group = group;
        this.route = new Route(group.watch(), key, MatchOptions.NONE);
    }

    /** Returns the bytes of a header as a proxy sees them, or null if it is missing or empty. */
    static byte[] key(String header) {
        return header == null || header.trim().isEmpty()
                ? null
                : header.trim().getBytes(ISO_8859_1);
    }

    /**
     * Returns whether a response refuses the request that was sent with this method. Spring's
     * clients do not tell whether they have followed a redirect, but the redirect that follows an
     * executed request turns it into a GET.
     */
    static boolean isRefusal(String method, int status, UnaryOperator<String> header) {
        if (!Route.isRefusal(status, header)) {
            return false;
        }
        return method.equals("GET") || !"GET".equals(header.apply(REFUSED_METHOD_HEADER));
    }

    /** Returns the member for the present attempt, unless the ring is empty. It may block. */
    Optional<ServiceInstance> member() {
        return Optional.ofNullable(
                chosen.thenApply(choice ->
                                MemberInstance.of(serviceId, group.watch(), choice.owner()))
                        .exceptionally(error -> null)
                        .join());
    }

    <T> T send(Attempt<T> attempt, Refusal<T> refusal, Consumer<T> discard) throws IOException {
        while (true) {
            chosen = route.choose();
            T response;
            try {
                response = attempt.send();
            } catch (IOException | RuntimeException e) {
                if (await(afterError(e))) {
                    continue;
                }
                throw e;
            }
            if (!refusal.is(response) || !await(afterRefusal())) {
                return response;
            }
            discard.accept(response);
        }
    }

    /**
     * Is the reactive form of {@link #send(Attempt, Refusal, Consumer)}.
     *
     * @param attempt is subscribed to once for each attempt
     * @param isRepeatable tells after an attempt whether the body can be sent again
     */
    <T> Mono<T> send(
            Mono<T> attempt,
            BooleanSupplier isRepeatable,
            Predicate<T> isRefusal,
            Function<T, Mono<Void>> discard) {
        Mono<T> routed =
                Mono.defer(() -> {
                    chosen = route.choose();
                    return attempt;
                });
        // An attempt that is to be repeated completes without a value.
        return routed.onErrorResume(error -> isRepeatable.getAsBoolean(), this::emptyOrError)
                .flatMap(response ->
                        isRefusal.test(response) && isRepeatable.getAsBoolean()
                                ? emptyOrRefusal(response, discard)
                                : Mono.just(response))
                .switchIfEmpty(Mono.defer(() -> send(attempt, isRepeatable, isRefusal, discard)));
    }

    private <T> Mono<T> emptyOrError(Throwable error) {
        return Mono.fromFuture(afterError(error))
                .flatMap(again -> again ? Mono.empty() : Mono.error(error));
    }

    private <T> Mono<T> emptyOrRefusal(T response, Function<T, Mono<Void>> discard) {
        Mono<T> discarded = Mono.defer(() -> discard.apply(response)).then(Mono.empty());
        return Mono.fromFuture(afterRefusal())
                .doOnCancel(discarded::subscribe)
                .flatMap(again -> again ? discarded : Mono.just(response));
    }

    private CompletableFuture<Boolean> afterRefusal() {
        return counted(chosen.thenCompose(choice -> route.afterRefusal()));
    }

    private CompletableFuture<Boolean> afterError(Throwable error) {
        // Whether a request that may have arrived is repeated is up to the application's retries.
        return counted(chosen.thenCompose(choice -> route.afterError(error, false)));
    }

    private CompletableFuture<Boolean> counted(CompletableFuture<Boolean> decision) {
        return decision.handle((again, error) -> {
            if (error != null || !again) {
                return false;
            }
            group.repeats().increment();
            return true;
        });
    }

    /** After an interrupt, the caller gets the outcome of the last attempt. */
    private static boolean await(CompletableFuture<Boolean> decision) {
        try {
            return decision.get();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        } catch (ExecutionException e) {
            throw new IllegalStateException(e);
        }
    }
}
