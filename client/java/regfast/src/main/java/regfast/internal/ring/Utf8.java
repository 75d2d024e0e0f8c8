// SPDX-License-Identifier: MIT
package regfast.internal.ring;

/** Encodes a string as {@link String#getBytes} does for UTF-8, but without allocating. */
final class Utf8 {
    static final int MAX_BYTES_PER_CHAR = 3;

    private Utf8() {}

    /** Fills the start of a buffer that is large enough, and returns the number of bytes. */
    static int encode(String text, byte[] buffer) {
        int bits = 0;
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            bits |= c;
            buffer[i] = (byte) c;
        }
        return bits < 0x80 ? text.length() : encodeBeyondAscii(text, buffer);
    }

    private static int encodeBeyondAscii(String text, byte[] buffer) {
        int size = 0;
        for (int i = 0; i < text.length(); ) {
            int code = text.codePointAt(i);
            i += Character.charCount(code);
            if (code < 0x80) {
                buffer[size++] = (byte) code;
            } else if (code >= Character.MIN_SURROGATE && code <= Character.MAX_SURROGATE) {
                buffer[size++] = '?'; // it is unpaired
            } else {
                int continuations = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
                int prefix = 0xff80 >> continuations;
                buffer[size++] = (byte) (prefix | (code >> (6 * continuations)));
                for (int n = continuations - 1; n >= 0; n--) {
                    buffer[size++] = (byte) (0x80 | ((code >> (6 * n)) & 0x3f));
                }
            }
        }
        return size;
    }
}
