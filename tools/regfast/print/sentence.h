/* SPDX-License-Identifier: MIT
 *
 * sentence.h - builds the messages and the commands that regfast suggests.
 */
#pragma once

#include "core/base/error.h"

constexpr int CLI_TEXT_SIZE = 2304; /* a sentence with two quoted names of the maximum size */

/* Formats into a buffer that lives until the end of the enclosing block. Truncates. */
#define CLI_TEXT(...) rf_cli_text((char[CLI_TEXT_SIZE]){""}, __VA_ARGS__)
const char *rf_cli_text(char text[CLI_TEXT_SIZE], const char *format, ...) RF_PRINTF(2, 3);

/* A name as one word for a shell, in such a buffer. Names come from untrusted peers. */
#define CLI_WORD(name) rf_cli_shell_word((char[CLI_TEXT_SIZE]){""}, (name))
const char *rf_cli_shell_word(char word[CLI_TEXT_SIZE], const char *name);
