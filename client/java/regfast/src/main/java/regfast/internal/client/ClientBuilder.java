// SPDX-License-Identifier: MIT
package regfast.internal.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import regfast.Client;
import regfast.internal.Checks;
import regfast.internal.net.Cluster;
import regfast.internal.net.Credentials;
import regfast.internal.net.Registries;
import regfast.internal.net.Target;

/** Implements {@link Client.Builder}. */
public final class ClientBuilder implements Client.Builder {
    private final List<Target> registries;
    private String caFile = "";
    private String serverName = "";
    private String tokenFile = "";
    private String token = "";
    private Duration timeout = Duration.ofSeconds(3);
    private Duration staleAfter = Duration.ofSeconds(4);
    private boolean inOrder;
    private boolean discovery = true;
    private long maxCopyMemory = 256 << 20;

    public ClientBuilder(String registries) {
        this.registries = Registries.parse(registries);
    }

    @Override
    public Client.Builder caFile(Path file) {
        caFile = file.toAbsolutePath().toString();
        return this;
    }

    @Override
    public Client.Builder systemCas() {
        caFile = Credentials.SYSTEM_CAS;
        return this;
    }

    @Override
    public Client.Builder serverName(String name) {
        serverName = Checks.name("serverName", name);
        return this;
    }

    @Override
    public Client.Builder tokenFile(Path file) {
        tokenFile = file.toAbsolutePath().toString();
        return this;
    }

    @Override
    public Client.Builder token(String token) {
        if (token.isEmpty()) {
            throw new IllegalArgumentException("the token is empty; give it a value, or set none");
        }
        this.token = token;
        return this;
    }

    @Override
    public Client.Builder timeout(Duration timeout) {
        this.timeout = Checks.duration("timeout", timeout, Duration.ofMillis(1));
        return this;
    }

    @Override
    public Client.Builder staleAfter(Duration staleAfter) {
        this.staleAfter = Checks.duration("staleAfter", staleAfter, Duration.ofMillis(10));
        return this;
    }

    @Override
    public Client.Builder inOrder(boolean inOrder) {
        this.inOrder = inOrder;
        return this;
    }

    @Override
    public Client.Builder discovery(boolean discovery) {
        this.discovery = discovery;
        return this;
    }

    @Override
    public Client.Builder maxCopyMemory(long bytes) {
        if (bytes <= 0) {
            throw new IllegalArgumentException("maxCopyMemory " + bytes + ": must be positive");
        }
        maxCopyMemory = bytes;
        return this;
    }

    @Override
    public Client build() {
        Credentials credentials =
                new Credentials(
                        orVariable(caFile, "REGFAST_CA"),
                        orVariable(serverName, "REGFAST_SERVER_NAME"),
                        token.isEmpty() ? orVariable(tokenFile, "REGFAST_TOKEN_FILE") : tokenFile,
                        token);
        Cluster cluster =
                new Cluster(new Registries(registries, inOrder), credentials, discovery, timeout);
        return new ClusterClient(cluster, staleAfter, maxCopyMemory);
    }

    private static String orVariable(String option, String name) {
        String variable = System.getenv(name);
        if (!option.isEmpty() || variable == null) {
            return option;
        }
        // An empty variable usually comes from a missing secret, and must not turn security off.
        if (variable.isEmpty()) {
            throw new IllegalArgumentException(
                    name + " is set but empty; give it a value, or unset it");
        }
        return variable;
    }
}
