/* SPDX-License-Identifier: MIT
 *
 * embedded.h - the backend that stores leases in the registries themselves (core/lease/leases.h).
 */
#pragma once

#include "net/lease/backend.h"

/* It never completes a write itself. It sets the write's `version`, which peers must confirm. */
struct rf_lease_backend rf_lease_embedded_backend(void);
