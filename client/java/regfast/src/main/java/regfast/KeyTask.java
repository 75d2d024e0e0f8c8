// SPDX-License-Identifier: MIT
package regfast;

/** The background work for one key, which {@link Registration#run} starts and stops. */
@FunctionalInterface
public interface KeyTask {
    /** Works until its thread is interrupted. It should then save its progress and end soon. */
    void run() throws InterruptedException;
}
