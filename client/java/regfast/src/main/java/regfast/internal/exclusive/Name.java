// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

/** Identifies one process with a lease. */
record Name(String id, long instance) {}
