/* SPDX-License-Identifier: MIT */
#include "tools/regfast/print/sentence.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "tools/regfast/program.h"

const char *rf_cli_text(char text[CLI_TEXT_SIZE], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(text, CLI_TEXT_SIZE, format, args);
    va_end(args);
    return text;
}

const char *rf_cli_shell_word(char word[CLI_TEXT_SIZE], const char *name)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/";
    if (name[0] != '\0' && name[strspn(name, plain)] == '\0') {
        return rf_cli_text(word, "%s", name);
    }
    char *at = stpcpy(word, "'");
    for (size_t i = 0; name[i] != '\0' && i < REGFAST_NAME_SIZE; i++) {
        at = stpcpy(at, name[i] == '\'' ? "'\\''" : (char[]){name[i], '\0'});
    }
    (void)stpcpy(at, "'");
    return word;
}
