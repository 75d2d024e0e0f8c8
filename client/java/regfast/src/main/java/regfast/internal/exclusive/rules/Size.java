// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** Counts entries, and the bytes of their keys and values. */
public record Size(long entries, long bytes) {
    public static final Size NONE = new Size(0, 0);
}
