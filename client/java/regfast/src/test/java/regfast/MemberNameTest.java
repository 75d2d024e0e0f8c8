// SPDX-License-Identifier: MIT
package regfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpHandler;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import org.junit.jupiter.api.Test;
import regfast.http.OwnershipGuard;
import regfast.http.OwnershipHandler;
import regfast.internal.Names;

class MemberNameTest {
    @Test
    void agreesWithTheVectors() throws IOException {
        Path file =
                Path.of(System.getProperty("regfast.root"), "tests/vectors/member-names/names.tsv");
        for (String line : Files.readAllLines(file)) {
            String[] fields = line.split("\t", -1);
            assertEquals(fields[2], MemberName.of(decode(fields[0]), decode(fields[1])));
        }
    }

    private static String decode(String hex) {
        return Names.string(HexFormat.of().parseHex(hex));
    }

    @Test
    void theHandlerRefusesAnotherNameAndHidesItsOwn() throws IOException {
        HttpServer server =
                HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        try (Client client = Client.builder("127.0.0.1:1").build()) {
            Registration member =
                    client.register(Service.builder("shop", "a", "127.0.0.1:80").build());
            HttpHandler handler =
                    exchange -> {
                        boolean seesName =
                                exchange.getRequestHeaders().containsKey(MemberName.HEADER);
                        exchange.sendResponseHeaders(seesName ? 500 : 204, -1);
                    };
            server.createContext(
                    "/",
                    new OwnershipHandler(new OwnershipGuard(member, 1), exchange -> null, handler));
            server.start();
            assertEquals(204, status(server, "shop/a"));
            assertEquals(421, status(server, "shop/b"));
        } finally {
            server.stop(0);
        }
    }

    private static int status(HttpServer server, String name) {
        URI uri = URI.create("http://127.0.0.1:" + server.getAddress().getPort());
        HttpRequest request = HttpRequest.newBuilder(uri).header(MemberName.HEADER, name).build();
        return HttpClient.newHttpClient()
                .sendAsync(request, BodyHandlers.discarding())
                .join()
                .statusCode();
    }

    @Test
    void acceptsTheOpenRegistrationsOfTheProcess() {
        assertTrue(MemberName.isAccepted(null, "web/a"));
        assertTrue(MemberName.isAccepted("web/a", "web/a"));
        assertFalse(MemberName.isAccepted("admin/a", "web/a"));
        try (Client client = Client.builder("127.0.0.1:1").build()) {
            client.register(Service.builder("admin", "a", "127.0.0.1:80").build());
            assertTrue(MemberName.isAccepted("admin/a", "web/a"));
            assertFalse(MemberName.isAccepted("admin/b", "web/a"));
        }
        assertFalse(MemberName.isAccepted("admin/a", "web/a"));
    }
}
