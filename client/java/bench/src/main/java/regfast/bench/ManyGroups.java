// SPDX-License-Identifier: MIT
package regfast.bench;

import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.stream.IntStream;
import regfast.Client;
import regfast.Watch;

/**
 * Prints the heap in MiB before and after 25 000 lookups in each of the groups web-0 to web-199.
 * The arguments are the registries, and the number of consecutive lookups in one group.
 */
public final class ManyGroups {
    private static final int GROUPS = 200;
    private static final int LOOKUPS = 25_000;

    private ManyGroups() {}

    public static void main(String[] arguments) {
        int burst = Integer.parseInt(arguments[1]);
        try (Client client = Client.builder(arguments[0]).build()) {
            List<Watch> watches =
                    IntStream.range(0, GROUPS).mapToObj(i -> client.watch("web-" + i)).toList();
            watches.forEach(watch -> watch.ready().join());
            double before = heapMebibytes();
            for (int first = 0; first < LOOKUPS; first += burst) {
                for (Watch watch : watches) {
                    for (int i = first; i < first + burst; i++) {
                        watch.match("user:" + i);
                    }
                }
            }
            System.out.println(before + " " + heapMebibytes());
        }
    }

    private static double heapMebibytes() {
        System.gc();
        return ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed() / 1048576.0;
    }
}
