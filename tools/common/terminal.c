/* SPDX-License-Identifier: MIT */
#include "tools/common/terminal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

constexpr int COLUMNS_DEFAULT = 80;

static bool wants_colours(void)
{
    const char *refusal = getenv("NO_COLOR");
    const char *kind = getenv("TERM");
    return (refusal == nullptr || refusal[0] == '\0') && kind != nullptr &&
           strcmp(kind, "dumb") != 0;
}

struct rf_terminal rf_terminal(FILE *stream)
{
    struct rf_terminal terminal = {.columns = COLUMNS_DEFAULT};
    struct winsize size = {};
    int fd = fileno(stream); /* -1 for a memory stream */
    if (fd < 0 || isatty(fd) != 1) {
        return terminal;
    }
    terminal.is_tty = true;
    terminal.has_colours = wants_colours();
    (void)ioctl(fd, TIOCGWINSZ, &size); /* left 0 if unknown */
    terminal.columns = size.ws_col > 0 ? size.ws_col : terminal.columns;
    return terminal;
}

size_t rf_terminal_bytes(const char *text, size_t characters)
{
    size_t at = 0;
    for (; text[at] != '\0'; at++) {
        if (((unsigned char)text[at] & 0xc0) != 0x80 && characters-- == 0) {
            break;
        }
    }
    return at;
}
