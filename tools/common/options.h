/* SPDX-License-Identifier: MIT
 *
 * options.h - table-driven command line parser. One table gives parsing, errors and -help.
 *
 * An option is written -name or --name. Its value is the next argument, or follows '='. Options and
 * positional arguments may be mixed; "--" ends the options, and "-" is positional. A flag accepts
 * =true and =false. Repeating an option is an error, unless it is a list.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "core/base/error.h"

constexpr int RF_OPTION_LIST_MAX = 1000; /* repetitions of a TEXT_LIST option */
constexpr int RF_OPTION_NAME_SIZE = 64;

/* Each comment names the field of struct rf_option that receives the value. */
enum rf_option_type {
    RF_OPTION_FLAG,       /* `flag` */
    RF_OPTION_TEXT,       /* `text`: not empty, no control characters */
    RF_OPTION_TEXT_LIST,  /* `list`: as TEXT; each repetition adds an entry */
    RF_OPTION_NUMBER,     /* `number`: decimal, min..max */
    RF_OPTION_DURATION,   /* `number`: written with a unit; value, min and max are milliseconds */
    RF_OPTION_SIZE,       /* `number`: bytes, or written with a unit; min and max are bytes */
    RF_OPTION_CHOICE,     /* `text`: one of `choices` */
    RF_OPTION_HOST_PORT,  /* `text`: validated by rf_host_port_parse, stored as written */
    RF_OPTION_BIND,       /* `text`: as HOST_PORT, but port 0 (any free port) is allowed */
    RF_OPTION_HOST_PORTS, /* `text`: comma-separated HOST_PORTs; repetitions are joined by commas */
    RF_OPTION_NESTED,     /* NAME=VALUE,...: sets the rows whose `parent` is this option */
};

/* Zero it before parsing. */
struct rf_option_list {
    const char *texts[RF_OPTION_LIST_MAX]; /* [count], in order; borrowed from argv */
    size_t count;
};

struct rf_option {
    const char *name;       /* without dashes */
    const char *value_name; /* placeholder in -help, such as "HOST:PORT"; NULL for flags */
    const char *help;       /* complete sentences, without line breaks */
    enum rf_option_type type;
    uint16_t port_default;      /* for addresses; 0: the port is required */
    uint32_t scope;             /* bit mask defined by the program, such as commands; 0: all */
    uint64_t min, max;          /* inclusive */
    const char *const *choices; /* NULL-terminated */
    const char *default_value;  /* as on the command line; NULL: the destination is not written */
    const char *implied_value;  /* used unless the next argument starts with a digit; may be NULL */
    const char *short_name;     /* may be NULL */
    const char *parent;         /* name of the NESTED option that sets this one; usually NULL */
    bool *flag;
    const char **text;
    uint64_t *number;
    uint32_t *number32;          /* instead of `number`; for a CHOICE, receives the index */
    struct rf_option_list *list; /* cannot have a default_value */
    bool *is_given;              /* set to true if the option is given; may be NULL */
    bool may_be_empty;           /* "" or an empty address list selects the default */
    bool is_repeatable;          /* for a TEXT: repetitions are joined by commas */
};

/* An option may have several rows that differ only in scope and help. */
struct rf_options {
    const struct rf_option *table;
    size_t count;
};

/*
 * The options that one source, such as the command line, has set. Zero it before use. It owns the
 * strings that the `text` destinations point to, so it must outlive them.
 */
struct rf_options_given {
    struct rf_option_value {
        char *text; /* NULL: not given */
        int line;
    } *values; /* [count], indexed like the table; allocated with the first value */
    size_t count;
    int line; /* set by the reader of a file, and recorded with each value; otherwise 0 */
};

void rf_options_given_fini(struct rf_options_given *given);

/* The value given for table[index] ("true" for a bare flag), or NULL. */
static inline const char *rf_options_given_text(const struct rf_options_given *given, size_t index)
{
    return index < given->count ? given->values[index].text : nullptr;
}

/*
 * Applies the defaults, then parses argv[1] onwards. Moves the positional arguments to the front of
 * `argv`, in order, and returns their number. Finalize `given` afterwards, also after an error.
 *
 * Errors: -EINVAL, with a message such as "unknown option '-adr', perhaps -addr". An
 * invalid default in the table aborts the process.
 */
[[nodiscard]] int rf_options_parse(const struct rf_options *options, int argc, char **argv,
                                   struct rf_options_given *given, struct rf_error *err);

/* Handles one -name=value, as rf_options_parse does. Errors: -EINVAL. */
[[nodiscard]] int rf_options_assign(const struct rf_options *options,
                                    const struct rf_option *option, const char *value,
                                    struct rf_options_given *given, struct rf_error *err);

/* Validates and stores a value, replacing any earlier one. Borrows `value`. Not for NESTED options.
 * Errors: -EINVAL. */
[[nodiscard]] int rf_options_set(const struct rf_option *option, const char *value,
                                 struct rf_error *err);

/* Looks up "-name", "--name" or "-name=value"; NULL if unknown. *ret_value is the text after '=',
 * or NULL. */
const struct rf_option *rf_options_find(const struct rf_options *options, const char *argument,
                                        const char **ret_value);

/* The option that `name` misspells or is a synonym of, or NULL. It may have a parent. */
const struct rf_option *rf_options_suggest(const struct rf_options *options, const char *name);

/* "-name", or "-parent name" for a nested option. Returns `ret_name`. */
const char *rf_option_display_name(const struct rf_option *option,
                                   char ret_name[RF_OPTION_NAME_SIZE]);

/* The first given option that has no row in `scope`, or NULL. */
const struct rf_option *rf_options_out_of_scope(const struct rf_options *options,
                                                const struct rf_options_given *given,
                                                uint32_t scope);

/* Prints the options in `scope` (UINT32_MAX: all) with their defaults, 80 columns wide. */
void rf_options_print(const struct rf_options *options, uint32_t scope, FILE *stream);

/* Prints indented text, wrapped at 80 columns. */
void rf_options_print_text(const char *text, int indent, FILE *stream);

/* Parses a number as RF_OPTION_NUMBER does. Errors: -EINVAL, "NAME '0': allowed 1..65535". */
[[nodiscard]] int rf_options_parse_number(const char *name, const char *text, uint64_t min,
                                          uint64_t max, uint64_t *ret_number, struct rf_error *err);

/* Users of Serf expect -encrypt KEY. Ignoring its variable would leave their gossip unencrypted. */
#define RF_KEY_VARIABLE "REGFAST_ENCRYPT"

/* Returns -EINVAL, with the remedy for a gossip key in `source`, an option or a variable. */
[[nodiscard]] int rf_options_refuse_key(const char *source, struct rf_error *err);

/* Whether the option takes its `implied_value` rather than the next argument, which may be "". */
bool rf_option_is_implied(const struct rf_option *option, const char *next_argument);
