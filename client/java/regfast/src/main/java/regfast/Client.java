// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import regfast.internal.client.ClientBuilder;

/**
 * Talks to the registries of one cluster, and fails over between them. It prefers a current answer,
 * then one from a registry that is alone, and last a stale one.
 *
 * <p>All lookups share one connection. Each watched group and each registration has another. The
 * future of a lookup fails with a {@link RegfastException} after at most the timeout. A key has at
 * most 65264 bytes.
 */
public interface Client extends AutoCloseable {
    /**
     * Starts to configure a client.
     *
     * @param registries 1 to 16 addresses, as {@code HOST:PORT,HOST:PORT}. The default port is
     *     9800. A name may have several IP addresses.
     */
    static Builder builder(String registries) {
        return new ClientBuilder(registries);
    }

    /** Asks a registry for the owner of a key. It fails with {@code NOT_FOUND} if there is none. */
    CompletableFuture<Owner> match(String group, byte[] key);

    /** Is like {@link #match(String, byte[])}. */
    default CompletableFuture<Owner> match(String group, String key) {
        return match(group, key.getBytes(UTF_8));
    }

    /**
     * Is like {@link #match(String, byte[])}, with options. The registry finds the hot keys among
     * the lookups of all its clients, so this also works for a process that makes only a few.
     */
    CompletableFuture<Choice> match(String group, byte[] key, MatchOptions options);

    /** Is like {@link #match(String, byte[], MatchOptions)}. */
    default CompletableFuture<Choice> match(String group, String key, MatchOptions options) {
        return match(group, key.getBytes(UTF_8), options);
    }

    /**
     * Asks for the owner of each key, in order. Up to 1024 keys and 64 KiB share one request, and
     * the group may change between requests.
     */
    CompletableFuture<List<Owner>> matchMany(String group, List<byte[]> keys);

    /**
     * Asks for the replica set of a key: its owner, followed by the members that would take over.
     *
     * @param count from 1 to 1024. The result is shorter if the ring has fewer members.
     */
    CompletableFuture<List<Owner>> owners(String group, byte[] key, int count);

    /** Is like {@link #owners(String, byte[], int)}. */
    default CompletableFuture<List<Owner>> owners(String group, String key, int count) {
        return owners(group, key.getBytes(UTF_8), count);
    }

    /** Is like {@link #owners(String, byte[], int)}, but takes every zone before any twice. */
    CompletableFuture<List<Owner>> ownersAcrossZones(String group, byte[] key, int count);

    /** Is like {@link #ownersAcrossZones(String, byte[], int)}. */
    default CompletableFuture<List<Owner>> ownersAcrossZones(String group, String key, int count) {
        return ownersAcrossZones(group, key.getBytes(UTF_8), count);
    }

    /**
     * Lists a group by id, including members that have recently left or failed. It fails with
     * {@code NOT_FOUND} if there are none. It reads the group on a new connection, so prefer a
     * {@link Watch} to frequent calls.
     */
    CompletableFuture<List<Member>> members(String group);

    /** Lists the names of the groups that the token may read, in order. */
    CompletableFuture<List<String>> groups();

    /**
     * Starts to follow a group, which need not exist yet. It does not wait for the first copy. The
     * watches of one group share their copy and their connection.
     */
    Watch watch(String group);

    /**
     * Makes this process a member of a group. Listen at the service's address first. The registries
     * need tokens or the option {@code -allow-leases}.
     *
     * <p>It does not wait: the registration keeps trying, and {@link Registration#registered}
     * reports the result.
     */
    Registration register(Service service);

    /** Returns the time limit of each request. */
    Duration timeout();

    /** Returns how long a watch stays current without a confirmation. */
    Duration staleAfter();

    /**
     * Closes the client's registrations and watches, interrupts callbacks that are still running,
     * and waits until its threads have ended, but not for a DNS lookup. Calls in progress fail with
     * {@code CLOSED}.
     *
     * <p>Members with the {@link Exclusive} handover first hand over, as by {@link
     * Registration#close}. Other members leave at once.
     *
     * @throws RegfastException with {@code STATE_LOST} if one of those members has lost keys. The
     *     client is closed nevertheless.
     */
    @Override
    void close();

    /** Builds a {@link Client}. Each method throws IllegalArgumentException for a bad value. */
    interface Builder {
        /**
         * Turns on TLS 1.3, and trusts the CAs in a PEM file. It may be replaced like the {@link
         * #tokenFile}. The default is {@code $REGFAST_CA}, or else plaintext.
         */
        Builder caFile(Path file);

        /** Turns on TLS 1.3, and trusts the CAs of the JVM, as {@code REGFAST_CA=system} does. */
        Builder systemCas();

        /**
         * Sets the name that a registry's certificate must have. The default is {@code
         * $REGFAST_SERVER_NAME}. Without that, the certificate must have the given host or, except
         * with {@link #systemCas}, the name {@code registry-group.regfast}.
         */
        Builder serverName(String name);

        /**
         * Reads the token from a file, which may be replaced at any time. If the new file cannot be
         * used, the old contents stay in use, and the logger "regfast" gets a warning. The default
         * is {@code $REGFAST_TOKEN_FILE}. Without TLS, a token is sent only to a loopback address.
         */
        Builder tokenFile(Path file);

        /** Sets the token itself, instead of {@link #tokenFile}. */
        Builder token(String token);

        /** Limits each request, including connecting and failing over. The default is 3 seconds. */
        Builder timeout(Duration timeout);

        /**
         * Sets how long a watch stays current without a confirmation. It sends four heartbeats in
         * this time. The default is 4 seconds.
         */
        Builder staleAfter(Duration staleAfter);

        /** Tries the registries in the given order. The default, a random order, spreads load. */
        Builder inOrder(boolean inOrder);

        /**
         * Sets whether the client learns further registries from the given ones. It does by
         * default.
         */
        Builder discovery(boolean discovery);

        /**
         * Sets the number of bytes that the members of a watched group may take. Its ring may take
         * as much again. A watch refuses a larger update with {@code LIMIT}, and keeps its copy.
         * The default is 256 MiB.
         */
        Builder maxCopyMemory(long bytes);

        /**
         * Returns a client, which connects on first use.
         *
         * @throws IllegalArgumentException if the CA file or the token file cannot be used
         */
        Client build();
    }
}
