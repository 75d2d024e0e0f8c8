// SPDX-License-Identifier: MIT
package regfast.internal.net;

import regfast.internal.HostPort;

/**
 * An address of a registry.
 *
 * @param givenHost the host through which it was found, which its certificate may name
 * @param isLearned whether a registry has listed it, instead of the user
 */
public record Target(HostPort address, String givenHost, boolean isLearned) {
    Target at(HostPort resolved) {
        return new Target(resolved, givenHost, isLearned);
    }
}
