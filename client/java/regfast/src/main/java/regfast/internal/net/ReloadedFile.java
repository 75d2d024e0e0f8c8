// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;
import static regfast.internal.Threads.LOG;

import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import regfast.internal.TextFile;

/** The last usable contents of a file that may be replaced. It logs when the file is unusable. */
final class ReloadedFile<T> {
    interface Parser<T> {
        T parse(byte[] data) throws IOException;
    }

    private record Version<T>(ByteBuffer data, T contents) {}

    private final String name;
    private final String path;
    private final Parser<T> parser;

    /** A second read of a pipe would find nothing, or block. */
    private final boolean isRegular;

    private final AtomicReference<String> problem = new AtomicReference<>("");
    private volatile Version<T> last;
    private volatile Optional<T> refused = Optional.empty();

    /** Throws IllegalArgumentException if the file is unusable. The name says what it is for. */
    ReloadedFile(String name, String path, Parser<T> parser) {
        this.name = name;
        this.path = path;
        this.parser = parser;
        this.isRegular = new File(path).isFile();
        try {
            read();
        } catch (IOException e) {
            throw new IllegalArgumentException(describe(e), e);
        }
    }

    /** Reads the file again, and returns its last usable contents. */
    T reload() {
        try {
            if (isRegular) {
                read();
            }
            if (refused.equals(Optional.of(last.contents()))) {
                throw new IOException("a registry has refused its new token");
            }
            if (!problem.getAndSet("").isEmpty()) {
                LOG.log(INFO, "the " + name + " is usable again");
            }
        } catch (IOException e) {
            String text = describe(e) + "; the old contents stay in use";
            if (!problem.getAndSet(text).equals(text)) {
                LOG.log(WARNING, text);
            }
        }
        return last.contents();
    }

    /** Parses only a changed file, because a bundle of CAs takes milliseconds. */
    private void read() throws IOException {
        byte[] data = TextFile.readBytes(path);
        if (last == null || !last.data().equals(ByteBuffer.wrap(data))) {
            last = new Version<>(ByteBuffer.wrap(data), parser.parse(data));
        }
    }

    /** Makes the file count as unusable while it has these contents. */
    void setRefused(Optional<T> contents) {
        refused = contents;
    }

    /** Returns why the old contents are still in use, or an empty string. */
    String problem() {
        return problem.get();
    }

    private String describe(IOException error) {
        return name + " '" + path + "': " + error.getMessage();
    }
}
