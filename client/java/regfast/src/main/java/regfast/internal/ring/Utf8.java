// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import java.util.function.IntConsumer;

/** Treats a string as its UTF-8 bytes, without allocating them. */
final class Utf8 {
    private Utf8() {}

    static boolean isAscii(String text) {
        int bits = 0;
        for (int i = 0; i < text.length(); i++) {
            bits |= text.charAt(i);
        }
        return bits < 0x80;
    }

    /** Passes on the bytes of {@link String#getBytes}, which has '?' for an unpaired surrogate. */
    static void encode(String text, IntConsumer bytes) {
        for (int i = 0; i < text.length(); ) {
            int code = text.codePointAt(i);
            i += Character.charCount(code);
            if (code < 0x80) {
                bytes.accept(code);
            } else if (code >= Character.MIN_SURROGATE && code <= Character.MAX_SURROGATE) {
                bytes.accept('?');
            } else {
                int continuations = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
                int prefix = (0xff80 >> continuations) & 0xff;
                bytes.accept(prefix | (code >> (6 * continuations)));
                for (int n = continuations - 1; n >= 0; n--) {
                    bytes.accept(0x80 | ((code >> (6 * n)) & 0x3f));
                }
            }
        }
    }
}
