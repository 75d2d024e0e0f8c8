// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import regfast.Client;
import regfast.RegfastException;
import regfast.http.RoutingClient;

/**
 * Sends a request through a {@link RoutingClient} for each line "METHOD URL [HEADER]". The URL's
 * path is the key. It prints "STATUS BODY", or "error" and a code or a class. The arguments are the
 * registries, the group, and the client's staleAfter in milliseconds.
 */
public final class HttpCalls {
    private HttpCalls() {}

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Duration staleAfter = Duration.ofMillis(Long.parseLong(arguments[2]));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        try (Client client = Client.builder(arguments[0]).staleAfter(staleAfter).build()) {
            HttpClient.Redirect redirects =
                    HttpClient.Redirect.valueOf(System.getProperty("redirects", "NEVER"));
            HttpClient base =
                    HttpClient.newBuilder()
                            .version(HttpClient.Version.HTTP_1_1)
                            .followRedirects(redirects)
                            .build();
            HttpClient http =
                    new RoutingClient(
                            base, client.watch(arguments[1]), r -> r.uri().getPath().substring(1));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                System.out.println(send(http, line.split(" ", -1)));
            }
        }
    }

    private static String send(HttpClient http, String[] words) throws InterruptedException {
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(words[1]));
        request.method(words[0], HttpRequest.BodyPublishers.ofString("body"));
        if (words.length > 2) {
            request.header(words[2], "1");
        }
        try {
            HttpResponse<InputStream> response =
                    http.send(request.build(), HttpResponse.BodyHandlers.ofInputStream());
            System.err.println("status " + response.statusCode() + " for " + words[1]);
            try (InputStream body = response.body()) {
                return response.statusCode() + " " + new String(body.readAllBytes(), UTF_8);
            }
        } catch (IOException e) {
            for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                if (cause instanceof RegfastException known) {
                    return "error " + known.code();
                }
            }
            return "error " + e.getClass().getSimpleName();
        }
    }
}
