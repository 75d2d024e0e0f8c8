// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/** Identifies one process with a lease. */
public record Name(String id, long instance) {}
