// SPDX-License-Identifier: MIT
package regfast.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;

/** Reads the small files that users give to the library. The caller adds their names to errors. */
public final class TextFile {
    public static final String BYTE_ORDER_MARK = "\ufeff";
    private static final int MAX_SIZE = 1 << 20;

    private TextFile() {}

    /** Returns a file of at most 1 MiB unchanged. */
    public static byte[] readBytes(String path) throws IOException {
        // Unlike a channel, this stream does not fail if the thread is interrupted.
        try (InputStream file = new FileInputStream(path)) {
            byte[] data = file.readNBytes(MAX_SIZE + 1);
            if (data.length > MAX_SIZE) {
                throw new IOException("larger than the limit of 1 MiB; check the path");
            }
            return data;
        }
    }

    /** Returns the text of a file's bytes, without a leading byte order mark. */
    public static String textOf(byte[] data) throws IOException {
        String text = new String(data, UTF_8);
        if (text.contains("\0")) {
            throw new IOException(
                    "not UTF-8 text: it contains a NUL byte, as UTF-16 does. Save it as UTF-8");
        }
        return text.startsWith(BYTE_ORDER_MARK) ? text.substring(1) : text;
    }
}
