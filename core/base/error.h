/* SPDX-License-Identifier: MIT
 *
 * error.h - error codes and messages.
 *
 * A function that can fail returns 0 or a count on success, and -errno or an RF_E... code on
 * failure. RF_E... codes start at -5000, below the kernel's range (-4095). Functions outside the
 * hot path also take a `struct rf_error *`, which may be NULL. Its message names the object, the
 * offending value and the remedy.
 */
#pragma once

#include <stddef.h>

#define RF_PRINTF(format_index, first_index) \
    __attribute__((format(printf, format_index, first_index)))

constexpr int RF_EMALFORMED = -5000; /* protocol violation */
constexpr int RF_EMORE = -5001;      /* incomplete message: more input is needed */
constexpr int RF_EVERSION = -5002;   /* unsupported protocol version */
constexpr int RF_ELIMIT = -5003;     /* a limit was reached; the message names it */
constexpr int RF_EAUTH = -5004;      /* a missing or wrong token, or no key decrypts the message */
constexpr int RF_ENOTFOUND = -5005;  /* no such group, or it has no members */
constexpr int RF_EUNAVAILABLE = -5006; /* no registry is reachable and synchronized */
constexpr int RF_EUNSUPPORTED = -5007; /* the peer does not support the operation */
constexpr int RF_EDIGEST = -5008;      /* the members received do not match the digest */
constexpr int RF_EDENIED = -5009; /* a registry's refusal; unlike -EACCES, never a local error */
constexpr int RF_ETLS = -5010;    /* the peer could not be verified, or does not speak TLS */

constexpr int RF_ERROR_TEXT_SIZE = 256;

struct rf_error {
    int code;                      /* 0: no error */
    char text[RF_ERROR_TEXT_SIZE]; /* NUL-terminated, truncated if necessary, no newline */
};

/*
 * Fills `err` (may be NULL) and returns `code`, which must be negative:
 *
 *   return rf_error_set(err, -EINVAL, "port %u: allowed 1..65535", port);
 */
#define rf_error_set(...) rf_error_is_negative(rf_error_set_text(__VA_ARGS__))

/*
 * Prepends "<prefix>: " to the message in `err` (may be NULL). Returns `code`, which is negative.
 */
#define rf_error_prefix(...) rf_error_is_negative(rf_error_prefix_text(__VA_ARGS__))

/* Use the macros above instead of these functions. */
int rf_error_set_text(struct rf_error *err, int code, const char *format, ...) RF_PRINTF(3, 4);
int rf_error_prefix_text(struct rf_error *err, int code, const char *format, ...) RF_PRINTF(3, 4);

/*
 * Lets compilers and analyzers see that the result is negative. Otherwise they report the outputs
 * of a failed call as uninitialized.
 */
static inline int rf_error_is_negative(int code)
{
    if (code >= 0) {
        unreachable(); /* asserted by the two functions above */
    }
    return code;
}

/*
 * Describes an RF_E... code or a negative errno.
 * Threads: any. The string is valid until the thread's next call.
 */
const char *rf_strerror(int code);
