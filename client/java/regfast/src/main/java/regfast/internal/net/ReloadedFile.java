// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static java.lang.System.Logger.Level.INFO;
import static java.lang.System.Logger.Level.WARNING;
import static regfast.internal.Threads.LOG;

import java.io.File;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicReference;

/** The last usable contents of a file that may be replaced. It logs when the file is unusable. */
final class ReloadedFile<T> {
    interface Reader<T> {
        T read(String path) throws IOException;
    }

    private final String name;
    private final String path;
    private final Reader<T> reader;

    /** A second read of a pipe would find nothing, or block. */
    private final boolean isRegular;

    private final AtomicReference<String> problem = new AtomicReference<>("");
    private volatile T contents;

    /** Throws IllegalArgumentException if the file is unusable. The name says what it is for. */
    ReloadedFile(String name, String path, Reader<T> reader) {
        this.name = name;
        this.path = path;
        this.reader = reader;
        this.isRegular = new File(path).isFile();
        try {
            contents = reader.read(path);
        } catch (IOException e) {
            throw new IllegalArgumentException(describe(e), e);
        }
    }

    /** Reads the file again, and returns its last usable contents. */
    T reload() {
        try {
            if (isRegular) {
                contents = reader.read(path);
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
        return contents;
    }

    /** Returns why the old contents are still in use, or an empty string. */
    String problem() {
        return problem.get();
    }

    private String describe(IOException error) {
        return name + " '" + path + "': " + error.getMessage();
    }
}
