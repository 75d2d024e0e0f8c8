// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import java.util.OptionalInt;

/** Validates arguments. Each method returns its value, or throws IllegalArgumentException. */
public final class Checks {
    public static final int MAX_NAME_SIZE = 255;
    public static final int MAX_KEY_SIZE = 65264;
    public static final int MAX_OWNERS = 1024;
    public static final int MAX_METADATA_PAIRS = 256;
    public static final int MAX_METADATA_SIZE = 4096;

    private static final Duration MAX_DURATION = Duration.ofHours(1);

    private Checks() {}

    public static String name(String what, String name) {
        if (name.isEmpty() || name.getBytes(UTF_8).length > MAX_NAME_SIZE || hasControl(name)) {
            throw new IllegalArgumentException(
                    what + " '" + name + "': expected 1 to 255 bytes without control characters");
        }
        return name;
    }

    public static boolean hasControl(String text) {
        return text.chars().anyMatch(c -> c < 0x20 || c == 0x7f);
    }

    public static byte[] key(byte[] key) {
        range("the size of a key", key.length, 0, MAX_KEY_SIZE);
        return key;
    }

    public static int range(String what, int value, int min, int max) {
        if (value < min || value > max) {
            throw new IllegalArgumentException(
                    what + " " + value + ": allowed are " + min + " to " + max);
        }
        return value;
    }

    /** Accepts at most an hour. */
    public static Duration duration(String what, Duration value, Duration min) {
        if (value.compareTo(min) < 0 || value.compareTo(MAX_DURATION) > 0) {
            throw new IllegalArgumentException(
                    what + " " + value + ": allowed are " + min.toMillis() + " ms to an hour");
        }
        return value;
    }

    public static Duration wholeSeconds(String what, Duration value, int min, int max) {
        if (value.getNano() != 0 || value.getSeconds() < min || value.getSeconds() > max) {
            throw new IllegalArgumentException(
                    what + " " + value + ": allowed are " + min + " to " + max + " whole seconds");
        }
        return value;
    }

    public static String memberAddress(String address) {
        if (HostPort.parse(name("address", address)).isEmpty()) {
            throw new IllegalArgumentException(
                    "address '" + address + "': expected HOST:PORT, with a port of 1 to 65535");
        }
        return address;
    }

    /** Checks that a member with this weight can start slowly in a group with this placement. */
    public static void slowStart(String placement, OptionalInt weight) {
        if (placement.startsWith("ketama") || placement.startsWith("ring_hash")) {
            throw new IllegalArgumentException(
                    "slowStart with the placement "
                            + placement
                            + ": each step would move keys between the other members; turn it off,"
                            + " or use another placement");
        }
        boolean hasPoints = placement.isEmpty() || placement.matches("v2.*|crc32");
        if (weight.orElse(hasPoints ? 1000 : 1) == 1) {
            throw new IllegalArgumentException(
                    "slowStart with the weight 1: there is no lower weight to start from; multiply"
                            + " the weights of all members by 10");
        }
    }

    /** Returns an immutable copy. */
    public static Map<String, String> metadata(Map<String, String> given) {
        Map<String, String> metadata = Map.copyOf(given);
        metadata.forEach(Checks::pair);
        range("the number of pairs in the metadata", metadata.size(), 0, MAX_METADATA_PAIRS);
        range("the size of the metadata", sizeOf(metadata), 0, MAX_METADATA_SIZE);
        return metadata;
    }

    /** Returns the bytes that count against {@link #MAX_METADATA_SIZE}. */
    public static int sizeOf(Map<String, String> metadata) {
        return metadata.entrySet().stream()
                .mapToInt(pair -> (pair.getKey() + pair.getValue()).getBytes(UTF_8).length)
                .sum();
    }

    private static void pair(String key, String value) {
        if (key.isEmpty() || key.contains("=") || hasControl(key + value)) {
            throw new IllegalArgumentException(
                    "metadata '"
                            + key
                            + "': expected a key without '=', and no control characters");
        }
        if (key.equals("next-weight")) {
            throw new IllegalArgumentException(
                    "metadata 'next-weight': the handover uses this key; choose another one");
        }
    }
}
