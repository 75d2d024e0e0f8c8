// SPDX-License-Identifier: MIT
package regfast.spring;

import org.springframework.boot.SpringBootVersion;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * Names the remedy if Boot 4 has the starter's own version of Spring Cloud, which is that for Boot
 * 3.5. Spring Cloud would fail on a missing class before it reaches its own check.
 */
final class VersionCheck implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
        String boot = SpringBootVersion.getVersion();
        Package commons = ServiceInstance.class.getPackage();
        // In a shaded jar, the title and the version are those of the application.
        if (boot.startsWith("4.")
                && "Spring Cloud Commons".equals(commons.getImplementationTitle())
                && commons.getImplementationVersion().startsWith("4.")) {
            throw new IllegalStateException(
                    "Spring Cloud Commons "
                            + commons.getImplementationVersion()
                            + " does not run on Spring Boot "
                            + boot
                            + ". Import the BOM org.springframework.cloud:spring-cloud-dependencies, in the version 2026.0.0 for Boot 4.2.");
        }
    }
}
