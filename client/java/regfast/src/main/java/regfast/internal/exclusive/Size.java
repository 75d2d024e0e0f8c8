// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** Counts entries, and the bytes of their keys and values. */
record Size(long entries, long bytes) {
    static final Size NONE = new Size(0, 0);
}
