// SPDX-License-Identifier: MIT
package regfast;

/** A registered callback. */
public interface Subscription extends AutoCloseable {
    /** Removes the callback. A call of it that has been started may still be running. */
    @Override
    void close();
}
