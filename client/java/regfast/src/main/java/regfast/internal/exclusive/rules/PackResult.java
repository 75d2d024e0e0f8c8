// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/**
 * The result of the store's pack method.
 *
 * @param hasUnreadableKeys whether keys were marked because the store could not read their entries
 * @param size the size of the entries that have been written
 * @param oversized the keys that were marked because an entry is too large, up to {@link
 *     Arrival#MAX_FAILED_KEYS}
 */
public record PackResult(
        boolean hasFailed, boolean hasUnreadableKeys, Size size, Ranges oversized) {}
