// SPDX-License-Identifier: MIT
package regfast;

import static java.nio.charset.StandardCharsets.UTF_16;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import regfast.RegfastException.Code;

/** What needs no registry. The scenarios with registries are in tests/system/java. */
class ClientTest {
    private static final String REFUSING = "127.0.0.1:1";

    private static String refused(String expected, Executable call) {
        String message = assertThrows(IllegalArgumentException.class, call).getMessage();
        assertTrue(message.contains(expected), message);
        return message;
    }

    private static Code codeOf(CompletableFuture<?> future) {
        Throwable cause = assertThrows(CompletionException.class, future::join).getCause();
        return ((RegfastException) cause).code();
    }

    private static Service.Builder service() {
        return Service.builder("web", "a", ":80");
    }

    @Test
    void anInvalidOptionIsNamed(@TempDir Path directory) throws IOException {
        refused("registry 'http://a:1'", () -> Client.builder("a, http://a:1"));
        refused("no registry", () -> Client.builder(""));
        refused("timeout PT0S", () -> Client.builder("a").timeout(Duration.ZERO));
        refused("needs TLS", () -> Client.builder("a").serverName("b").build());
        Path file = Files.writeString(directory.resolve("file"), "two words");
        refused("PEM", () -> Client.builder("a").caFile(file).build());
        refused("one line with a token", () -> Client.builder("a").tokenFile(file).build());
        refused("only one", () -> Client.builder("a").tokenFile(file).token("b").build());
        Path token = Path.of("rft_secret");
        String message = refused("a path", () -> Client.builder("a").tokenFile(token).build());
        assertFalse(message.contains("secret"));
    }

    @Test
    void anUnusableFileIsNamedWithTheCause(@TempDir Path directory) throws IOException {
        Path utf16 = Files.writeString(directory.resolve("utf16"), "rft_a", UTF_16);
        refused("utf16': not UTF-8 text", () -> Client.builder("a").tokenFile(utf16).build());
        refused("utf16': not UTF-8 text", () -> Client.builder("a").caFile(utf16).build());
        Path endless = Path.of("/dev/zero");
        refused("limit of 1 MiB", () -> Client.builder("a").tokenFile(endless).build());
        refused("limit of 1 MiB", () -> Client.builder("a").caFile(endless).build());
        refused("begins with 'Bearer '", () -> Client.builder("a").token("Bearer rft_a").build());
        refused("has quotes", () -> Client.builder("a").token("'rft_a'").build());
    }

    @Test
    void anInvalidServiceIsNamed() {
        refused("id ''", () -> Service.builder("web", "", ":80"));
        refused("address 'host'", () -> Service.builder("web", "a", "host"));
        refused("weight 0", () -> service().weight(0));
        refused("ttl PT1.5S", () -> service().ttl(Duration.ofMillis(1500)));
        refused("closeGrace PT1M", () -> service().closeGrace(Duration.ofMinutes(1)).build());
        refused("metadata 'a=b'", () -> service().metadata(Map.of("a=b", "")));
        refused("metadata 4097", () -> service().metadata(Map.of("a", "ä".repeat(2048))));
        Duration minute = Duration.ofMinutes(1);
        refused("weight 1", () -> service().slowStart(minute).weight(1).build());
        refused("weight 1", () -> service().slowStart(minute).placement("nginx").build());
        refused("ketama", () -> service().slowStart(minute).placement("ketama").weight(9).build());
    }

    @Test
    void withoutARegistryEachCallNamesIt() {
        try (Client client = Client.builder(REFUSING).build()) {
            assertEquals(Code.UNAVAILABLE, codeOf(client.match("web", "alice")));
            assertEquals(Code.UNAVAILABLE, codeOf(client.members("web")));
            Watch watch = client.watch("web");
            RegfastException error = assertThrows(RegfastException.class, () -> watch.match("a"));
            assertTrue(error.getMessage().contains(REFUSING), error.getMessage());
            assertEquals(ClusterState.UNAVAILABLE, watch.state());
        }
    }

    @Test
    void onlyItsRegistrationClosesTheWatchOfAMember() {
        try (Client client = Client.builder(REFUSING).build()) {
            Registration member = client.register(service().build());
            CompletableFuture<Snapshot> ready = member.watch().ready();
            member.watch().close();
            assertFalse(member.watch().error().filter(e -> e.code() == Code.CLOSED).isPresent());
            member.leaveNow();
            assertEquals(Code.CLOSED, codeOf(ready));
        }
    }

    @Test
    void closingEndsAllFuturesAndThreads() throws IOException, InterruptedException {
        Set<Thread> before = Thread.getAllStackTraces().keySet();
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
            Client.Builder builder = Client.builder("localhost:" + silent.getLocalPort());
            Client client = builder.timeout(Duration.ofHours(1)).build();
            Watch watch = client.watch("web");
            // It sends nothing before it has read the group, so closing waits for no registry.
            Registration member = client.register(service().slowStart(Duration.ofHours(1)).build());
            List<CompletableFuture<?>> futures =
                    List.of(
                            client.match("web", "alice"),
                            client.members("web"),
                            watch.ready(),
                            watch.matchAsync("alice", MatchOptions.NONE),
                            member.registered());
            client.close();
            futures.forEach(future -> assertEquals(Code.CLOSED, codeOf(future)));
            assertEquals(Code.CLOSED, codeOf(client.match("web", "alice")));
            assertEquals(Code.CLOSED, codeOf(client.members("web")));
            assertFalse(Thread.interrupted());
            assertEquals(Code.CLOSED, codeOf(member.setWeight(1)));
            assertThrows(RegfastException.class, () -> client.watch("web"));
        }
        Set<Thread> left = new HashSet<>(Thread.getAllStackTraces().keySet());
        left.removeIf(thread -> before.contains(thread) || !thread.getName().startsWith("regfast"));
        // Closing does not wait for a DNS lookup, whose thread ends when the resolver answers.
        for (Thread thread : left) {
            assertEquals("regfast-dns", thread.getName());
            thread.join(Duration.ofSeconds(20).toMillis());
            assertFalse(thread.isAlive());
        }
    }
}
