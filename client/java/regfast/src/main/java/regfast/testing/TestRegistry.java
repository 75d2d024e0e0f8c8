// SPDX-License-Identifier: MIT
package regfast.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import regfast.internal.Deadline;

/**
 * A process of the program {@code registry}, for the tests of a service. It ends when it is closed,
 * or when the JVM exits.
 */
public final class TestRegistry implements AutoCloseable {
    private static final Duration START_TIMEOUT = Duration.ofMinutes(1);
    private static final Pattern STARTED = Pattern.compile(" started .* port=(\\d+) ");

    private final Process process;
    private final Path log;
    private final Thread shutdownHook;
    private String address;

    private TestRegistry(Process process, Path log) {
        this.process = process;
        this.log = log;
        shutdownHook = new Thread(process::destroyForcibly);
        Runtime.getRuntime().addShutdownHook(shutdownHook);
    }

    /**
     * Starts a registry that allows leases, on free ports of 127.0.0.1, and returns when it serves.
     * The program is {@code $REGFAST_TEST_REGISTRY}, or else {@code registry} in {@code $PATH}. It
     * ignores this host's configuration.
     *
     * @param options further arguments, which must not change its addresses, or the level or the
     *     format of its log
     * @throws IOException if the program is missing, exits, or does not start within a minute
     */
    public static TestRegistry start(String... options) throws IOException, InterruptedException {
        Path log = Files.createTempFile("registry", ".log");
        log.toFile().deleteOnExit();
        TestRegistry registry = new TestRegistry(launch(options, log), log);
        try {
            registry.address = registry.awaitAddress();
            return registry;
        } catch (IOException | InterruptedException e) {
            registry.close();
            throw e;
        }
    }

    /** Passes the defaults in the environment, so that the options can override them. */
    private static Process launch(String[] options, Path log) throws IOException {
        String program = System.getenv().getOrDefault("REGFAST_TEST_REGISTRY", "");
        ProcessBuilder builder = new ProcessBuilder(program.isEmpty() ? "registry" : program);
        builder.command().addAll(List.of(options));
        Map<String, String> environment = builder.environment();
        environment.keySet().removeIf(name -> name.startsWith("REGFAST_"));
        environment.put("REGFAST_CONFIG", "none");
        environment.put("REGFAST_ALLOW_LEASES", "true");
        environment.put("REGFAST_WORKERS", "1");
        environment.put("REGFAST_ADDR", "127.0.0.1:0");
        environment.put("REGFAST_BIND", "127.0.0.1:0");
        try {
            return builder.redirectErrorStream(true).redirectOutput(log.toFile()).start();
        } catch (IOException e) {
            throw new IOException(
                    e.getMessage()
                            + "; install regfast, or set REGFAST_TEST_REGISTRY to the path"
                            + " of its program registry",
                    e);
        }
    }

    private String awaitAddress() throws IOException, InterruptedException {
        Deadline deadline = Deadline.after(START_TIMEOUT);
        while (!deadline.hasPassed()) {
            Matcher started = STARTED.matcher(log());
            if (started.find()) {
                return "127.0.0.1:" + started.group(1);
            }
            if (process.waitFor(5, TimeUnit.MILLISECONDS)) {
                throw new IOException("the registry has exited: " + log().strip());
            }
        }
        throw new IOException("the registry has not logged its start within a minute: " + log());
    }

    /** Returns its HOST:PORT, for {@link regfast.Client#builder}. */
    public String address() {
        return address;
    }

    /** Returns all that it has logged, also after it has been closed. */
    public String log() throws IOException {
        return new String(Files.readAllBytes(log), UTF_8);
    }

    /** Kills the registry, and waits for its end. Further calls do nothing. */
    @Override
    public void close() {
        process.destroyForcibly().onExit().join();
        try {
            Runtime.getRuntime().removeShutdownHook(shutdownHook);
        } catch (IllegalStateException ignored) {
            // The JVM is exiting already.
        }
    }
}
