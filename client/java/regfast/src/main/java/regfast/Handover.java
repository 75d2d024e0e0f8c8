// SPDX-License-Identifier: MIT
package regfast;

/**
 * Warms the next owner of keys before the ring changes, when members of the group start, stop or
 * change their weights. Writes during the transfer may be lost, so use it for caches, and {@link
 * Exclusive} for other state. See docs/guides/cache-handover.md.
 */
@FunctionalInterface
public interface Handover {
    /**
     * Sends the entries that a transfer includes, and then an end mark, even if there were none.
     * The receiver then calls {@link Registration#handoverReceived}.
     *
     * <p>It is called for up to 16 receivers at once, on threads of the client. A transfer is
     * repeated after an exception, or if its keys change. The thread is interrupted when the
     * transfer is obsolete, or the handover timeout has passed. The method must then return.
     */
    void send(Transfer transfer) throws Exception;
}
