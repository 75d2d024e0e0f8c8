// SPDX-License-Identifier: MIT
package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.discovery.EnableDiscoveryClient;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.service.annotation.PostExchange;
import org.springframework.web.service.registry.HttpServiceGroup.ClientType;
import org.springframework.web.service.registry.HttpServiceProxyRegistry;
import org.springframework.web.service.registry.ImportHttpServices;

/** Has a group of HTTP interfaces for each kind of client. A group's name is its service id. */
@SpringBootApplication
@RestController
@EnableDiscoveryClient(autoRegister = false)
@ImportHttpServices(group = "blocking", types = Application.Counter.class)
@ImportHttpServices(
        group = "reactive",
        types = Application.Counter.class,
        clientType = ClientType.WEB_CLIENT)
public class Application {
    interface Counter {
        @PostExchange("/echo")
        String echo(
                @RequestHeader(name = "Regfast-Key", required = false) String key,
                @RequestBody String body);
    }

    private final HttpServiceProxyRegistry clients;

    Application(HttpServiceProxyRegistry clients) {
        this.clients = clients;
    }

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @PostMapping("/{group}/echo")
    String echo(
            @PathVariable String group,
            @RequestHeader(name = "Regfast-Key", required = false) String key,
            @RequestBody String body) {
        return clients.getClient(group, Counter.class).echo(key, body);
    }
}
