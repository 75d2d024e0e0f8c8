// SPDX-License-Identifier: MIT
package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import regfast.Exclusive;
import regfast.ExclusiveMap;

/** The state that moves with its keys. */
final class Counts {
    private final ExclusiveMap<Long> counts =
            new ExclusiveMap<>(
                    count -> count.toString().getBytes(UTF_8),
                    digits -> Long.valueOf(new String(digits, UTF_8)));

    long add(String key) {
        return counts.update(key, count -> count.orElse(0L) + 1);
    }

    Exclusive exclusive(String secret) {
        return Exclusive.builder(counts).secret(secret).build();
    }
}
