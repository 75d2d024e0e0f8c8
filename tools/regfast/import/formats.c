/* SPDX-License-Identifier: MIT */
#include "tools/regfast/import/formats.h"

enum format { NGINX, HAPROXY, TWEMPROXY, UNKNOWN };

static const struct pool_format formats[] = {
    [NGINX] = {"nginx", "upstream", rf_pools_read_nginx},
    [HAPROXY] = {"haproxy", "backend", rf_pools_read_haproxy},
    [TWEMPROXY] = {"twemproxy", "pool", rf_pools_read_twemproxy},
};

static enum format format_of_line(const char *line)
{
    size_t word_size = strcspn(line, " \t\r\n");
    if (line[strcspn(line, ";#\n")] == ';' || rf_word_is_in(line, word_size, "upstream http")) {
        return NGINX;
    }
    if (rf_word_is_in(line, word_size,
                      "global defaults frontend backend listen balance server bind mode timeout")) {
        return HAPROXY;
    }
    return rf_word_is_in(line, word_size, "listen: servers: distribution:") ? TWEMPROXY : UNKNOWN;
}

const struct pool_format *rf_pool_format(const char *name, const char *text)
{
    size_t votes[UNKNOWN + 1] = {0};
    while (*text != '\0') {
        text += strspn(text, " \t\r\n");
        votes[format_of_line(text)]++;
        text += strcspn(text, "\n");
    }
    size_t best = NGINX;
    for (size_t i = 0; i < UNKNOWN; i++) {
        if (name != NULL ? strcmp(name, formats[i].name) == 0 : votes[i] > votes[best]) {
            best = i;
        }
    }
    return &formats[best];
}
