// SPDX-License-Identifier: MIT
package regfast.grpc.programs;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.logging.LogManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import regfast.Client;
import regfast.Exclusive;
import regfast.HandoverStats;
import regfast.Registration;
import regfast.Service;

/**
 * The members and the client of tests/harness/counters.py, which describes the environment. A
 * member has the arguments ID HOST:PORT REGISTRIES, and the client only REGISTRIES.
 */
public final class Counters {
    static final String GROUP = "counters";
    static final int KEYS = 1000;
    static final CountDownLatch STOPPING = new CountDownLatch(1);

    /** The default one stops logging as soon as the JVM gets SIGTERM. */
    public static final class LastingLogManager extends LogManager {
        @Override
        public void reset() {}
    }

    interface Server {
        void start(Registration member, CounterStore store) throws IOException;

        void stop() throws InterruptedException;
    }

    private Counters() {}

    public static void main(String[] arguments) {
        System.setProperty("java.util.logging.manager", LastingLogManager.class.getName());
        System.setProperty(
                "java.util.logging.SimpleFormatter.format", "%1$tT.%1$tL %4$s %5$s%6$s%n");
        Runtime.getRuntime().addShutdownHook(new Thread(Counters::awaitHalt));
        int status = 1;
        try {
            run(arguments);
            status = 0;
        } catch (Exception e) {
            System.err.println(e);
        } finally {
            Runtime.getRuntime().halt(status);
        }
    }

    /** Leaves the exit status to the main thread. */
    private static void awaitHalt() {
        STOPPING.countDown();
        new Semaphore(0).acquireUninterruptibly();
    }

    private static void run(String[] arguments) throws Exception {
        try (Client client = Client.builder(arguments[arguments.length - 1]).build()) {
            if (arguments.length == 1) {
                new CounterClient(client).run();
            } else {
                serve(client, arguments[0], arguments[1]);
            }
        }
        List<String> notAwaited = List.of("regfast-dns", "regfast-transfer");
        List<String> left =
                Thread.getAllStackTraces().keySet().stream()
                        .map(Thread::getName)
                        .filter(name -> name.startsWith("regfast-") && !notAwaited.contains(name))
                        .toList();
        if (!left.isEmpty()) {
            throw new IllegalStateException("threads are left: " + left);
        }
    }

    private static void serve(Client client, String id, String address) throws Exception {
        CounterStore store = new CounterStore(id);
        Exclusive.Builder exclusive =
                Exclusive.builder(store)
                        .secret(text("HANDOVER_SECRET"))
                        .secondSecret(text("SECOND_SECRET"));
        Server server =
                isSet("GRPC")
                        ? new GrpcCounterServer(address, exclusive)
                        : new HttpCounterServer(address, exclusive);
        Service.Builder service =
                Service.builder(GROUP, id, address)
                        .startUnhealthy(true)
                        .ttl(duration("TTL", Duration.ofSeconds(30)))
                        .handoverTimeout(duration("LIMIT", Duration.ofSeconds(10)))
                        .drainDelay(duration("DRAIN_DELAY", Duration.ofSeconds(2)));
        if (isSet("ZONE")) {
            service.metadata(Map.of("zone", text("ZONE")));
        }
        if (!isSet("NOT_EXCLUSIVE")) {
            service.exclusive(exclusive.build());
        }
        Registration member = client.register(service.build());
        server.start(member, store);
        member.setHealthy();
        var _ =
                member.registered()
                        .whenComplete((done, error) -> System.err.println("registered: " + error));
        STOPPING.await();
        try {
            member.shutdown().join();
        } catch (CompletionException e) {
            throw new IOException(e.getCause());
        } finally {
            server.stop();
            HandoverStats stats = member.handoverStats();
            System.out.println(
                    ("stats Sent:%d Received:%d Failed:%d Resets:%d Refused:%d"
                                    + " Conflicts:%d MessagesFailed:%d")
                            .formatted(
                                    stats.sent(),
                                    stats.received(),
                                    stats.failed(),
                                    stats.resets(),
                                    stats.refused(),
                                    stats.conflicts(),
                                    stats.messagesFailed()));
        }
    }

    static String key(int number) {
        return "key-" + number;
    }

    /** Returns Unix seconds. */
    static String now() {
        Instant now = Instant.now();
        return String.format(Locale.ROOT, "%d.%06d", now.getEpochSecond(), now.getNano() / 1000);
    }

    static String text(String variable) {
        return System.getenv().getOrDefault(variable, "");
    }

    static boolean isSet(String variable) {
        return !text(variable).isEmpty();
    }

    static int number(String variable, int otherwise) {
        return isSet(variable) ? Integer.parseInt(text(variable)) : otherwise;
    }

    /** Reads whole seconds or milliseconds, such as 3s or 4ms. */
    static Duration duration(String variable, Duration otherwise) {
        if (!isSet(variable)) {
            return otherwise;
        }
        long count = Long.parseLong(text(variable).replaceAll("m?s", ""));
        return text(variable).endsWith("ms") ? Duration.ofMillis(count) : Duration.ofSeconds(count);
    }

    /** Has one self-signed certificate for both sides. */
    static SSLContext tls() throws IOException, GeneralSecurityException {
        Certificate certificate;
        try (InputStream in = Files.newInputStream(Path.of(text("TLS_CERT")))) {
            certificate = CertificateFactory.getInstance("X.509").generateCertificate(in);
        }
        String pem = Files.readString(Path.of(text("TLS_KEY"))).replaceAll("-----.*", "");
        PrivateKey key =
                KeyFactory.getInstance("EC")
                        .generatePrivate(
                                new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem)));
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        store.setKeyEntry("member", key, new char[0], new Certificate[] {certificate});
        KeyManagerFactory keys = KeyManagerFactory.getInstance("PKIX");
        keys.init(store, new char[0]);
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }
}
