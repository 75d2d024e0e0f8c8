// SPDX-License-Identifier: MIT
package example;

import java.net.http.HttpClient;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.openfeign.EnableFeignClients;
import org.springframework.cloud.openfeign.FeignClient;
import org.springframework.context.annotation.Bean;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;

/** Declares one client of each kind. It only calls others, so it does not register. */
@SpringBootApplication
@EnableFeignClients
@SuppressWarnings("removal") // Spring 7.1 deprecates RestTemplate, which many applications use
public class Application {
    @FeignClient("counter")
    interface Counter {
        @PostMapping("/echo")
        String echo(@RequestHeader("Regfast-Key") String key, @RequestBody String body);

        @GetMapping("/flaky/{name}")
        String flaky(@RequestHeader("Regfast-Key") String key, @PathVariable String name);
    }

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    @LoadBalanced
    RestClient.Builder restClientBuilder() {
        return RestClient.builder();
    }

    @Bean
    @LoadBalanced
    RestTemplate restTemplate() {
        HttpClient.Builder http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1);
        http.followRedirects(HttpClient.Redirect.NORMAL);
        return new RestTemplate(new JdkClientHttpRequestFactory(http.build()));
    }

    @Bean
    @LoadBalanced
    WebClient.Builder webClientBuilder() {
        return WebClient.builder();
    }
}
