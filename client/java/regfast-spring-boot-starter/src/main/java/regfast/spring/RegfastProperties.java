// SPDX-License-Identifier: MIT
package regfast.spring;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Pattern;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.source.InvalidConfigurationPropertyValueException;
import regfast.Client;

/**
 * The properties of the starter. Their descriptions become the configuration metadata, and so are
 * plain text.
 *
 * @param enabled Whether the starter does anything.
 * @param registries Addresses of the registries, as HOST or HOST:PORT. Required.
 * @param ca PEM file with the CAs of the registries, or "system". It turns on TLS.
 * @param serverName Name that the certificate of a registry must have.
 * @param tokenFile File with the access token, which may be replaced at any time.
 * @param timeout Time limit of a request to the registries.
 * @param discovery Whether further registries are learned from the given ones.
 * @param keyHeader HTTP header that carries the key of a request.
 * @param services Service ids that are resolved by regfast, or "*" for all. The others are left to
 *     other discovery clients.
 * @param aliases Groups by service id, for groups whose name differs from the host in the URL.
 * @param member The application as a member of a group.
 */
@ConfigurationProperties(prefix = "regfast", ignoreUnknownFields = false)
record RegfastProperties(
        @DefaultValue("true") boolean enabled,
        @DefaultValue List<String> registries,
        String ca,
        String serverName,
        String tokenFile,
        @DefaultValue("3s") Duration timeout,
        @DefaultValue("true") boolean discovery,
        @DefaultValue("Regfast-Key") String keyHeader,
        @DefaultValue("*") List<String> services,
        @DefaultValue Map<String, String> aliases,
        @DefaultValue MemberProperties member) {

    /**
     * The properties of the registration.
     *
     * @param enabled Whether the application registers, if it has a server.
     * @param group Group to join. The default is spring.application.name.
     * @param id Member id, which determines the keys. Keep it across restarts. The default is
     *     HOSTNAME-PORT.
     * @param address Advertised HOST:PORT, or :PORT. The default has the port of the web server, or
     *     else that of the gRPC server.
     * @param weight Weight, from 1 to 65535. The default is that of the placement.
     * @param metadata Metadata that callers see.
     * @param ttl How long the lease outlives its last renewal, in whole seconds.
     * @param drainDelay How long a stopping application serves after its keys have moved.
     * @param slowStart Time in which the weight rises to its full value.
     * @param checkOwnership Whether a servlet application refuses the keys of other members. The
     *     default is true, except in a gateway.
     * @param healthGroup Actuator health group that the member follows. The default is the overall
     *     health.
     * @param healthInterval Time between two health checks. After a failure it is at most 1s.
     * @param healthTimeout Time after which an unfinished health check fails.
     */
    record MemberProperties(
            @DefaultValue("true") boolean enabled,
            String group,
            String id,
            String address,
            Integer weight,
            @DefaultValue Map<String, String> metadata,
            @DefaultValue("30s") Duration ttl,
            @DefaultValue("2s") Duration drainDelay,
            @DefaultValue("0s") Duration slowStart,
            Boolean checkOwnership,
            @DefaultValue("") String healthGroup,
            @DefaultValue("5s") Duration healthInterval,
            @DefaultValue("10s") Duration healthTimeout) {

        MemberProperties {
            requirePositive("regfast.member.health-interval", healthInterval);
            requirePositive("regfast.member.health-timeout", healthTimeout);
        }

        private static void requirePositive(String name, Duration value) {
            if (value.toMillis() <= 0) {
                throw invalid(name, value, "must be at least 1ms");
            }
        }
    }

    /** The keys from such a header must appear in no log. */
    private static final Pattern CREDENTIAL_HEADER =
            Pattern.compile(
                    "(?i)auth|cookie|credential|jwt|passw|secret|sess|token"
                            + "|(api|access|subscription).?key|(^|[^a-z])sid$");

    RegfastProperties {
        if (!keyHeader.matches("[A-Za-z0-9_-]+")) {
            throw invalid("regfast.key-header", keyHeader, "must be the name of an HTTP header");
        }
    }

    /** Returns whether regfast resolves a service id. */
    boolean resolves(String serviceId) {
        return services.contains("*") || services.contains(serviceId);
    }

    Client newClient() {
        String addresses = String.join(",", registries);
        if (addresses.isEmpty()) {
            throw invalid(
                    "regfast.registries",
                    addresses,
                    "list the registries, as in 10.0.0.1,10.0.0.2, or set regfast.enabled=false");
        }
        if (CREDENTIAL_HEADER.matcher(keyHeader).find()) {
            System.setProperty("regfast.hide-keys", "true");
        }
        Client.Builder builder = checked("regfast.registries", addresses, Client::builder);
        if ("system".equals(ca)) {
            builder.systemCas();
        } else {
            apply("regfast.ca", ca, file -> builder.caFile(Path.of(file)));
        }
        apply("regfast.server-name", serverName, builder::serverName);
        apply("regfast.token-file", tokenFile, file -> builder.tokenFile(Path.of(file)));
        apply("regfast.timeout", timeout, builder::timeout);
        return builder.discovery(discovery).build();
    }

    /** Passes a value to a builder, unless it is missing or empty. */
    static <T> void apply(String name, T value, Function<T, ?> setter) {
        if (value != null && !"".equals(value)) {
            checked(name, value, setter);
        }
    }

    /** Calls a function, and names the property if that refuses its value. */
    static <T, R> R checked(String name, T value, Function<T, R> function) {
        try {
            return function.apply(value);
        } catch (IllegalArgumentException e) {
            throw invalid(name, value, e.getMessage());
        }
    }

    static RuntimeException invalid(String name, Object value, String reason) {
        return new InvalidConfigurationPropertyValueException(name, value, reason);
    }
}
