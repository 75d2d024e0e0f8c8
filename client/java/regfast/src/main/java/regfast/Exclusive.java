// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.OutputStream;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import regfast.internal.exclusive.EncodedMap;
import regfast.internal.exclusive.HttpSender;

/**
 * Configures the exclusive handover of docs/reference/exclusive-handover.md. A member then serves
 * only the keys that it holds, and sends their entries to the next owner when the ring changes. It
 * deletes them only when that member has taken them. docs/reference/failures.md lists the ways in
 * which state can be lost. The group may mix members in Java, Go, Python and C.
 *
 * <p>Pass it to {@link Service.Builder#exclusive}. Serve requests through {@link
 * regfast.http.OwnershipHandler}, the interceptor of regfast-grpc, or {@link
 * Registration#acquire(byte[], Accept...)}.
 *
 * <p>Those need the registration before the server can start. So register with {@link
 * Service.Builder#startUnhealthy}, and call {@link Registration#setHealthy} once the server runs.
 * The member then passes a trial, and takes its keys.
 */
public final class Exclusive {
    /**
     * The state of the application, as entries with a key and a value. Except for {@link #pack},
     * the methods are called one at a time, while requests for other keys go on. None of them may
     * close the registration. Their threads are interrupted only when the client is closed. After
     * an exception or an error in one, only its keys wait until a repetition succeeds.
     */
    public interface Store {
        /**
         * Adds all entries of the keys to a sink. A key may have many entries. Calls may be
         * concurrent. The sink blocks while the receiver is behind, so hold no lock meanwhile that
         * requests or the other methods need.
         *
         * <p>It must not delete the entries. Requests for the keys go on during a {@linkplain
         * Keys#isCopy trial}, and resume when a transfer is aborted. A transfer starts again if
         * nothing is added for the handover timeout.
         */
        void pack(Keys keys, Sink sink) throws IOException;

        /**
         * Stores an entry, and may keep both arrays. The old entries of its key have been dropped,
         * and the new ones arrive in the order in which they were packed. After an exception the
         * key stays with its sender, which tries again. A new member installs and drops a few
         * entries as a trial.
         */
        void install(byte[] key, byte[] value) throws IOException;

        /**
         * Deletes the entries of the keys, for which no request is running. After an exception it
         * is called again, and the keys are not served meanwhile.
         */
        void drop(Keys keys);

        /**
         * Learns that keys start without entries, before their first request. It may load entries
         * from elsewhere. After an exception, the keys are dropped and reset again.
         */
        default void reset(Keys keys, Reason reason) {}

        /**
         * Learns that the entries of keys may lack acknowledged writes, because another member may
         * have served them too. The entries are kept, and the reason is {@code CONFLICT}.
         *
         * <p>A store that overrides {@link #reset} must override this method too.
         */
        default void conflict(Keys keys, Reason reason) {}
    }

    /**
     * A store without entries to move, such as the cache of a database. It drops keys whenever they
     * have moved on and before a conflict, and its member loses nothing by leaving.
     */
    public interface StatelessStore extends Store {
        /** Adds nothing. Do not override it. */
        @Override
        default void pack(Keys keys, Sink sink) {}

        /** Refuses the entry, which therefore stays with its sender. */
        @Override
        default void install(byte[] key, byte[] value) throws IOException {
            throw new IOException(
                    "this member is stateless; override install to discard entries if that is"
                            + " intended");
        }

        /** Resets the keys, which have been dropped. */
        @Override
        default void conflict(Keys keys, Reason reason) {
            reset(keys, reason);
        }
    }

    /** Takes the entries of one message, from one thread at a time. It keeps no array. */
    @FunctionalInterface
    public interface Sink {
        /**
         * Adds an entry.
         *
         * @param key up to 65264 bytes
         * @param value up to 1 GiB; a key with a larger one stays at this member, and a key with
         *     one above 16 MiB moves last
         * @throws IOException if the message has failed, is obsolete, or needs no more entries
         */
        void add(byte[] key, byte[] value) throws IOException;

        /** Is like {@link #add(byte[], byte[])}. */
        default void add(String key, byte[] value) throws IOException {
            add(key.getBytes(UTF_8), value);
        }

        /**
         * Keeps a key whose entries cannot be read at this member, even if some of them have been
         * added. The other keys move, whereas an exception in {@link Store#pack} holds up all of
         * them. The cause is logged, and the key is tried again later.
         *
         * @throws IOException as {@link #add(byte[], byte[])} does. The sink of a test throws it
         *     with the cause.
         */
        default void leaveOut(byte[] key, Throwable cause) throws IOException {
            throw new IOException("a key is left out", cause);
        }

        /** Is like {@link #leaveOut(byte[], Throwable)}. */
        default void leaveOut(String key, Throwable cause) throws IOException {
            leaveOut(key.getBytes(UTF_8), cause);
        }
    }

    /** Why keys start without entries, or may lack writes. */
    public enum Reason {
        /** This member has bootstrapped the group. */
        NEW_GROUP,
        /** The member that held them has failed. */
        CRASH,
        /** No member has sent them within the handover timeout. */
        TIMEOUT,
        /** Two members have held them, as after a partition. */
        CONFLICT,
        /** Their previous owner had no exclusive handover. */
        NOT_EXCLUSIVE,
        /** The placement has changed between v2 and crc32. */
        PLACEMENT
    }

    /** A transport for the messages. All members of a group use the same one. */
    @FunctionalInterface
    public interface Sender {
        /**
         * Passes a message to {@link Registration#receive} of the member at an address, and returns
         * its reply. It must end when its thread is interrupted. Calls are concurrent, also for one
         * address. It should not limit the total time of a message.
         */
        String send(String group, String address, Message message)
                throws IOException, InterruptedException;
    }

    /** The bytes of one message. */
    @FunctionalInterface
    public interface Message {
        /** Packs and writes the message. Call it once, on the thread of {@link Sender#send}. */
        void writeTo(OutputStream out) throws IOException;
    }

    /**
     * Stands for the empty secret, as the first or the second one, so that a running group can get
     * a real secret. It is refused if the client has a token or TLS.
     */
    public static final String NO_SECRET = "none";

    private static final int MIN_SECRET_SIZE = 16;
    private static final int MAX_SECRET_SIZE = 1024;

    private final Store store;
    private final List<String> secrets;
    private final boolean batches;
    private final Sender sender;

    private Exclusive(Builder builder) {
        store = builder.store;
        secrets =
                builder.secondSecret.isEmpty()
                        ? List.of(builder.secret)
                        : List.of(builder.secret, builder.secondSecret);
        batches = builder.batches || store instanceof EncodedMap;
        sender =
                builder.sender != null
                        ? builder.sender
                        : new HttpSender(builder.tls, builder.contextPath);
    }

    private static boolean overrides(Store store, String method) {
        try {
            return store.getClass().getMethod(method, Keys.class, Reason.class).getDeclaringClass()
                    != Store.class;
        } catch (NoSuchMethodException withoutReflection) {
            return true; // a store that cannot be inspected is accepted
        }
    }

    /** Starts a configuration for the state of an application. */
    public static Builder builder(Store store) {
        return new Builder(store);
    }

    /** Starts a configuration whose state is a map. */
    public static Builder builder(ExclusiveMap<?> map) {
        return new Builder(map.store());
    }

    /**
     * Starts a configuration without state, as for a member that only {@linkplain Registration#run
     * runs tasks}.
     */
    public static Builder builder() {
        StatelessStore nothing = keys -> {};
        return new Builder(nothing);
    }

    /** Returns the state of the application. Only the library may call the store of a map. */
    public Store store() {
        return store;
    }

    /**
     * Returns the secret, which is empty until it is set, and then the second secret if there is
     * one.
     */
    public List<String> secrets() {
        return secrets;
    }

    /** Returns whether keys move in batches. */
    public boolean batches() {
        return batches;
    }

    /** Returns a builder with these settings, in which the transport is set as a sender. */
    public Builder toBuilder() {
        return builder(store)
                .secret(secrets.getFirst())
                .secondSecret(secrets.size() > 1 ? secrets.get(1) : "")
                .batches(batches)
                .sender(sender);
    }

    /**
     * Returns a configuration with a framework's defaults for {@link Builder#tls} and {@link
     * Builder#contextPath}. What the application has set stays, including a sender.
     *
     * @param tls is called for each connection; null for plaintext
     * @param contextPath encoded, or empty
     */
    public Exclusive withHttpDefaults(Supplier<SSLContext> tls, String contextPath) {
        if (!(sender instanceof HttpSender http)) {
            return this;
        }
        return toBuilder().sender(http.withDefaults(tls, contextPath)).build();
    }

    /** Returns the transport, which is HTTP unless another one was set. */
    public Sender sender() {
        return sender;
    }

    /** Builds an {@link Exclusive}. Each method throws IllegalArgumentException for a bad value. */
    public static final class Builder {
        private final Store store;
        private String secret = "";
        private String secondSecret = "";
        private boolean batches;
        private Supplier<SSLContext> tls;
        private String contextPath = "";
        private Sender sender;

        private Builder(Store store) {
            this.store = Objects.requireNonNull(store, "store");
        }

        /**
         * Sets the secret, of 16 to 1024 bytes, which proves that a message comes from a member of
         * the group. A member cannot register without it.
         *
         * @see Exclusive#NO_SECRET
         */
        public Builder secret(String secret) {
            this.secret = checkSecret("secret", secret);
            return this;
        }

        /** Accepts another secret too, so that rolling restarts can change the secret. */
        public Builder secondSecret(String secret) {
            this.secondSecret = checkSecret("secondSecret", secret);
            return this;
        }

        /**
         * Moves keys in small batches, with the awaited keys first. The store then packs and drops
         * many times, so it should visit only the entries in {@link Keys#ranges}. An {@link
         * ExclusiveMap} always moves in batches.
         */
        public Builder batches(boolean batches) {
            this.batches = batches;
            return this;
        }

        /**
         * Sends the messages by HTTPS. The receiver's certificate must have the name of the group,
         * or the host of the receiver's address.
         */
        public Builder tls(SSLContext tls) {
            Objects.requireNonNull(tls, "tls");
            this.tls = () -> tls;
            return this;
        }

        /**
         * Puts a prefix such as {@code /app} before the path {@code /.regfast/handover}, for
         * members that are served below that path. The libraries for other languages send no
         * prefix.
         */
        public Builder contextPath(String path) {
            if (!path.isEmpty() && (!path.matches("/[!-~]*[!-.0-~]") || path.contains("?"))) {
                throw new IllegalArgumentException(
                        "contextPath '" + path + "': expected an encoded path such as /app");
            }
            this.contextPath = path;
            return this;
        }

        /** Replaces HTTP as the transport. regfast-grpc has a sender for gRPC. */
        public Builder sender(Sender sender) {
            this.sender = Objects.requireNonNull(sender, "sender");
            return this;
        }

        /**
         * Returns the configuration.
         *
         * @throws IllegalArgumentException if it has both a sender and a setting for HTTP, or if
         *     the store overrides {@link Store#reset} but not {@link Store#conflict}
         */
        public Exclusive build() {
            if (sender != null && (tls != null || !contextPath.isEmpty())) {
                throw new IllegalArgumentException(
                        "tls and contextPath have no effect with a sender; configure the sender");
            }
            if (overrides(store, "reset") && !overrides(store, "conflict")) {
                throw new IllegalArgumentException(
                        "the store's reset needs conflict, which learns of entries that may lack"
                                + " writes; override both");
            }
            return new Exclusive(this);
        }

        private static String checkSecret(String what, String secret) {
            if (secret == null) {
                throw new IllegalArgumentException(
                        what + " null: give all members of the group the same random string");
            }
            int size = secret.getBytes(UTF_8).length;
            if (size > 0 && !secret.equals(NO_SECRET) && size < MIN_SECRET_SIZE) {
                throw new IllegalArgumentException(
                        what + " of " + size + " bytes: needs at least " + MIN_SECRET_SIZE);
            }
            if (size > MAX_SECRET_SIZE) {
                throw new IllegalArgumentException(
                        what + " of " + size + " bytes: use at most " + MAX_SECRET_SIZE);
            }
            return secret;
        }
    }
}
