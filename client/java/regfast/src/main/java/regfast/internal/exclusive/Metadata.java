// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import regfast.Exclusive;
import regfast.internal.exclusive.rules.Problem;
import regfast.internal.lifecycle.Fields;

/** The pairs that the library adds to the metadata of an exclusive member. */
public final class Metadata {
    static final String STATUS_KEY = "exclusive-handover";
    static final String VERSION_KEY = "exclusive-version";
    private static final String SECRET_KEY = "exclusive-secret";
    private static final String PROBLEM_KEY = "exclusive-problem";

    private Metadata() {}

    public static Map<String, String> of(Exclusive options, String status, String problem) {
        Map<String, String> pairs = new HashMap<>(Map.of(STATUS_KEY, status, VERSION_KEY, "2"));
        if (options.secrets().contains(Exclusive.NO_SECRET)) {
            pairs.put(SECRET_KEY, "none");
        }
        if (!problem.isEmpty()) {
            pairs.put(PROBLEM_KEY, problem);
        }
        return pairs;
    }

    /** Adds the longest values. Throws IllegalArgumentException if one of the keys is in use. */
    public static void reserve(Exclusive options, Map<String, String> metadata) {
        for (String key : List.of(STATUS_KEY, VERSION_KEY, SECRET_KEY, PROBLEM_KEY)) {
            if (metadata.containsKey(key)) {
                throw new IllegalArgumentException(
                        "metadata '" + key + "': the library sets this key; remove it");
            }
        }
        metadata.putAll(of(options, Fields.JOINING, "-".repeat(Problem.MAX_SIZE)));
    }
}
