// SPDX-License-Identifier: MIT
package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** Passes requests on to the service {@code orders}. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    @LoadBalanced
    RestClient.Builder restClientBuilder() {
        return RestClient.builder();
    }

    @RestController
    static class Shop {
        private final RestClient client;

        Shop(RestClient.Builder builder) {
            client = builder.build();
        }

        @PostMapping("/carts/{user}")
        String cart(@PathVariable String user) {
            return client.post()
                    .uri("http://orders/cart")
                    .header("Regfast-Key", user)
                    .retrieve()
                    .body(String.class);
        }

        @PostMapping("/search")
        String search() {
            return client.post().uri("http://orders/search").retrieve().body(String.class);
        }
    }
}
