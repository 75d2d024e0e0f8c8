/* SPDX-License-Identifier: MIT
 *
 * http.h - the Go registry's API in JSON.
 */
#pragma once

#include "net/rpc/router.h"

/* GET /match and /members, byte for byte as the Go registry replies. */
rf_handler rf_legacy_match, rf_legacy_members;

/* POST /R/Match and /R/Members, for clients of the Connect protocol. */
rf_handler rf_connect_match, rf_connect_members;
