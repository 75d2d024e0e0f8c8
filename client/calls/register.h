/* SPDX-License-Identifier: MIT
 *
 * register.h - how regfast_register chooses between gossip and a lease.
 */
#ifndef RF_CLIENT_CALLS_REGISTER_H
#define RF_CLIENT_CALLS_REGISTER_H

#include <stdbool.h>

#include "client/regfast.h"

/* True with the option `lease`, or with a token and no gossip key. Reads the environment. */
bool rf_registration_is_lease(const struct regfast_register_options *options);

#endif
