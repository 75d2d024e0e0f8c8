// SPDX-License-Identifier: MIT
package regfast.programs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import regfast.Client;

/** Concurrent callers of one client: see tests/system/conformance/test_concurrent_lookups.py. */
public final class Callers {
    private final Client client;
    private final List<String> owners;
    private final List<AtomicInteger> positions = new ArrayList<>();
    private final List<Thread> threads = new ArrayList<>();
    private volatile boolean isStopping;

    private Callers(Client client, List<String> owners) {
        this.client = client;
        this.owners = owners;
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Duration timeout = Duration.ofSeconds(Integer.parseInt(arguments[1]));
        try (Client client =
                Client.builder(arguments[0]).timeout(timeout).discovery(false).build()) {
            new Callers(client, List.of(arguments).subList(2, arguments.length)).runCommands();
        }
    }

    private void runCommands() throws IOException, InterruptedException {
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            if (line.equals("progress")) {
                awaitProgress();
            } else {
                startCallers(Integer.parseInt(line.substring("callers ".length())));
            }
            System.out.println();
        }
        isStopping = true;
        for (Thread thread : threads) {
            thread.join();
        }
    }

    private void startCallers(int wanted) {
        while (threads.size() < wanted) {
            var position = new AtomicInteger(threads.size());
            var thread = new Thread(() -> callRepeatedly(position));
            positions.add(position);
            threads.add(thread);
            thread.start();
        }
    }

    private void callRepeatedly(AtomicInteger position) {
        while (!isStopping) {
            int number = position.get() % owners.size();
            if (!client.match("web", "key-" + number).join().id().equals(owners.get(number))) {
                throw new AssertionError("a call got a wrong owner");
            }
            position.incrementAndGet();
        }
    }

    private void awaitProgress() throws InterruptedException {
        int[] goals = positions.stream().mapToInt(position -> position.get() + 2).toArray();
        for (int i = 0; i < goals.length; i++) {
            while (positions.get(i).get() < goals[i]) {
                Thread.sleep(1);
            }
        }
    }
}
