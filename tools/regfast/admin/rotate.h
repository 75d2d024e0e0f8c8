/* SPDX-License-Identifier: MIT
 *
 * rotate.h - regfast keyring rotate: replaces the gossip key, by gossip or by file.
 */
#ifndef RF_TOOLS_REGFAST_ADMIN_ROTATE_H
#define RF_TOOLS_REGFAST_ADMIN_ROTATE_H

#include "tools/regfast/program.h"

cli_run rf_cli_keyring_rotate;

#endif
