// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HexFormat;

/** Reads the test vectors in the specification of the protocol. */
public final class Vectors {
    private static final int HEADER_SIZE = 12;

    private Vectors() {}

    private static byte[] frame(String name) throws IOException {
        Path root = Path.of(System.getProperty("regfast.root"));
        String page = Files.readString(root.resolve("docs/reference/binary-protocol.md"));
        String rest = page.split("```vector " + name + "\n", 2)[1];
        String digits = rest.substring(0, rest.indexOf("```")).replaceAll("#.*|\\s", "");
        return HexFormat.of().parseHex(digits);
    }

    public static byte[] payload(String name) throws IOException {
        byte[] frame = frame(name);
        return Arrays.copyOfRange(frame, HEADER_SIZE, frame.length);
    }

    public static Reply reply(String name) throws IOException {
        return Reply.read(new DataInputStream(new ByteArrayInputStream(frame(name))));
    }
}
