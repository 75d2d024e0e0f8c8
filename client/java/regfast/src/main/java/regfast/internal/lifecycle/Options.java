// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import regfast.Service;

/**
 * What does not change during a member's life. Times are in nanoseconds.
 *
 * @param weight or {@link Fields#DEFAULT}
 * @param makesCopies whether it has the cache handover
 * @param limit of one handover
 * @param slowStart 0 turns it off
 */
public record Options(
        int weight,
        boolean isExclusive,
        boolean makesCopies,
        long limit,
        long slowStart,
        boolean startUnhealthy) {

    public static Options of(Service service) {
        return new Options(
                service.weight().orElse(Fields.DEFAULT),
                service.exclusive().isPresent(),
                service.handover().isPresent(),
                service.handoverTimeout().toNanos(),
                service.slowStart().toNanos(),
                service.startUnhealthy());
    }
}
