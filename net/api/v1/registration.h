/* SPDX-License-Identifier: MIT
 *
 * registration.h - PUT and DELETE /v1/groups/{group}/members/{id}.
 */
#ifndef RF_NET_API_V1_REGISTRATION_H
#define RF_NET_API_V1_REGISTRATION_H

#include "net/rpc/router.h"

rf_handler rf_v1_registration;

#endif
