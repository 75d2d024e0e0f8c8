// SPDX-License-Identifier: MIT
package regfast.spring;

import regfast.Service;

/**
 * A bean that sets what the properties {@code regfast.member.*} do not cover, such as rebalancing.
 * It is called after the properties have been applied, just before the application registers.
 */
@FunctionalInterface
public interface ServiceCustomizer {
    /** Changes the description of this member. */
    void customize(Service.Builder service);
}
