// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import java.util.UUID;

/** Gives the text that stands for a key in logs, exceptions and the names of threads. */
public final class KeyText {
    private static final String HIDE_PROPERTY = "regfast.hide-keys";
    private static final int HASH_SIZE = 6;
    // Without a salt, a reader of the log could test guesses of a password against its hash.
    private static final String SALT = UUID.randomUUID().toString();

    private KeyText() {}

    /** Returns the key's beginning or, if keys are hidden, a hash that differs in each process. */
    public static String of(String key) {
        if (!Boolean.getBoolean(HIDE_PROPERTY)) {
            return Errors.cleanText(key);
        }
        try {
            byte[] hash = MessageDigest.getInstance("SHA-256").digest((SALT + key).getBytes(UTF_8));
            return "hidden-" + HexFormat.of().formatHex(hash, 0, HASH_SIZE);
        } catch (NoSuchAlgorithmException e) {
            throw new AssertionError("every JVM has SHA-256", e);
        }
    }

    /** As {@link #of(String)}, for a key in UTF-8. */
    public static String of(byte[] key) {
        return of(new String(key, UTF_8));
    }
}
