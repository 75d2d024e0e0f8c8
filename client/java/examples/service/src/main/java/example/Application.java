// SPDX-License-Identifier: MIT
package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Answers each request with its process id. */
@SpringBootApplication
@RestController
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @PostMapping({"/cart", "/search"})
    String serve() {
        return Long.toString(ProcessHandle.current().pid());
    }
}
