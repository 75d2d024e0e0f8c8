// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;
import java.util.Arrays;
import java.util.Comparator;

/**
 * Converts between strings and the names of the protocol, which need not be UTF-8. Rings hash the
 * bytes of an id, so the conversion must lose nothing. As in PEP 383, a byte that is not part of
 * valid UTF-8 becomes an unpaired surrogate from U+DC80 to U+DCFF.
 */
public final class Names {
    /** The order of the protocol, which differs from that of strings beyond U+D7FF. */
    public static final Comparator<String> BYTEWISE = Names::compare;

    private static final int ESCAPE = 0xdc00;

    private Names() {}

    public static String string(byte[] bytes) {
        String text = new String(bytes, UTF_8);
        if (text.indexOf('\ufffd') < 0) {
            return text;
        }
        CharsetDecoder decoder = UTF_8.newDecoder();
        ByteBuffer in = ByteBuffer.wrap(bytes);
        CharBuffer out = CharBuffer.allocate(bytes.length);
        while (decoder.decode(in, out, true).isError()) {
            out.put((char) (ESCAPE | Byte.toUnsignedInt(in.get())));
        }
        return out.flip().toString();
    }

    public static byte[] bytes(String name) {
        if (name.codePoints().noneMatch(Names::isEscape)) {
            return name.getBytes(UTF_8);
        }
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        for (int point : name.codePoints().toArray()) {
            if (isEscape(point)) {
                out.write(point);
            } else {
                out.writeBytes(Character.toString(point).getBytes(UTF_8));
            }
        }
        return out.toByteArray();
    }

    private static boolean isEscape(int point) {
        return point >= (ESCAPE | 0x80) && point <= (ESCAPE | 0xff);
    }

    private static int compare(String a, String b) {
        int shorter = Math.min(a.length(), b.length());
        for (int i = 0; i < shorter; i++) {
            char x = a.charAt(i);
            char y = b.charAt(i);
            if (Math.max(x, y) >= Character.MIN_SURROGATE) {
                return Arrays.compareUnsigned(bytes(a), bytes(b));
            }
            if (x != y) {
                return x - y;
            }
        }
        return a.length() - b.length();
    }
}
