// SPDX-License-Identifier: MIT
package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.function.Consumer;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancedExchangeFilterFunction;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpMethod;
import org.springframework.http.MediaType;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;

/** Passes a request and its key on to the counter, with the kind of client that the path names. */
@RestController
@SuppressWarnings("removal") // Spring 7.1 deprecates RestTemplate, which many applications use
class Calls {
    private static final String KEY = "Regfast-Key";

    private final RestClient restClient;
    private final RestTemplate restTemplate;
    private final WebClient webClient;
    private final WebClient filtered;
    private final Application.Counter feign;

    Calls(
            @LoadBalanced RestClient.Builder restClient,
            RestTemplate restTemplate,
            @LoadBalanced WebClient.Builder webClient,
            LoadBalancedExchangeFilterFunction balancer,
            Application.Counter feign) {
        this.restClient = restClient.build();
        this.restTemplate = restTemplate;
        this.webClient = webClient.build();
        this.filtered = WebClient.builder().filter(balancer).build();
        this.feign = feign;
    }

    @PostMapping("/{kind}/echo")
    String echo(
            @PathVariable String kind,
            @RequestHeader(name = KEY, required = false) String key,
            @RequestBody String body) {
        return kind.equals("feign")
                ? feign.echo(key, body)
                : send(kind, HttpMethod.POST, "/echo", key, body);
    }

    @GetMapping("/{kind}/flaky/{name}")
    String flaky(
            @PathVariable String kind,
            @RequestHeader(name = KEY, required = false) String key,
            @PathVariable String name) {
        return kind.equals("feign")
                ? feign.flaky(key, name)
                : send(kind, HttpMethod.GET, "/flaky/" + name, key, null);
    }

    private String send(String kind, HttpMethod method, String path, String key, String body) {
        String url = "http://counter" + path;
        Consumer<HttpHeaders> setHeaders =
                headers -> {
                    headers.setContentType(MediaType.TEXT_PLAIN);
                    if (key != null) {
                        headers.set(KEY, key);
                    }
                };
        switch (kind) {
            case "rest-client" -> {
                var request = restClient.method(method).uri(url).headers(setHeaders);
                return (body == null ? request : request.body(body)).retrieve().body(String.class);
            }
            case "web-client", "web-client-filter" -> {
                WebClient client = kind.equals("web-client") ? webClient : filtered;
                var request = client.method(method).uri(url).headers(setHeaders);
                return (body == null ? request : request.bodyValue(body))
                        .retrieve()
                        .bodyToMono(String.class)
                        .block();
            }
            case "rest-template" -> {
                return restTemplate.execute(
                        url,
                        method,
                        request -> {
                            setHeaders.accept(request.getHeaders());
                            if (body != null) {
                                request.getBody().write(body.getBytes(UTF_8));
                            }
                        },
                        response -> new String(response.getBody().readAllBytes(), UTF_8));
            }
            default -> throw new IllegalArgumentException("no client of the kind " + kind);
        }
    }
}
