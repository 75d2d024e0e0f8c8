/* SPDX-License-Identifier: MIT
 *
 * error.h - part of <regfast.h>: error codes, and the version of the library.
 */

/*
 * ---- regfast_strerror: error codes, and the version of the library ----
 *
 * Each function that can fail lists its codes, and may name one of the two sets below. A newer
 * library may have more codes, so give a switch a default case.
 *
 * The "client errors" concern the client itself. They do not occur with a client that has no option
 * `background` and is used in the process that opened it.
 *
 *     -ESHUTDOWN        another thread is closing the background client
 *     -ETIMEDOUT        other threads have kept the background client busy
 *                       for call_timeout_ms
 *     REGFAST_EFORKED   the background client belongs to the parent process
 *     -EMFILE, -ENFILE  a forked child has too many open files for the client
 *     -ENOMEM           a forked child has too little memory for the client
 *
 * The "request errors" are those of any request to a registry. They are the client errors, and:
 *
 *     REGFAST_EUNAVAILABLE      no registry is reachable and synchronized
 *     -ETIMEDOUT                there was no reply within call_timeout_ms
 *     REGFAST_EUNAUTHENTICATED  the token is missing, unknown or revoked
 *     REGFAST_EDENIED           the token lacks a grant, or the registry
 *                               requires TLS
 *     REGFAST_ETLS              the registry has no valid certificate or no
 *                               TLS, or the token needs TLS
 *     REGFAST_EUNSUPPORTED      the registry is too old for this request
 *     REGFAST_EVERSION          the registry uses another protocol version
 *     REGFAST_EMALFORMED        a request or a reply violates the protocol
 *     REGFAST_ELIMIT            a limit was reached; the message names it
 *     -EREMOTEIO                the registry had an internal error
 *     -ENOMEM, -ENOBUFS         this process or its host is out of memory
 *     -EMFILE, -ENFILE          there are too many open files to connect
 *
 * A request never fails with a network error such as -ECONNREFUSED or -ECONNRESET. That becomes
 * REGFAST_EUNAVAILABLE or -ETIMEDOUT, and the message has the cause.
 *
 * An argument is "invalid" if it is a required pointer that is NULL, a group name that does not
 * have 1 to 255 bytes, or a key that is longer than REGFAST_KEY_SIZE_MAX. An empty key may be NULL.
 */

/*
 * All other codes are -errno. The most common: -EINVAL an argument is invalid; -ETIMEDOUT there was
 * no reply in time; -ENOMEM this process is out of memory; -EMFILE it has too many open files;
 * -EREMOTEIO the registry had an internal error.
 */
enum {
    REGFAST_EMALFORMED = -5000,       /* a protocol error between the registry and this library */
    REGFAST_EVERSION = -5002,         /* the registry uses another version of the protocol */
    REGFAST_ELIMIT = -5003,           /* a limit was reached; the message names it */
    REGFAST_ENOTFOUND = -5005,        /* the group does not exist, or its ring is empty */
    REGFAST_EUNAVAILABLE = -5006,     /* no registry is reachable and synchronized */
    REGFAST_EUNSUPPORTED = -5007,     /* the registry is too old for this function */
    REGFAST_EUNAUTHENTICATED = -5004, /* the token is missing, unknown or revoked */
    REGFAST_EDENIED = -5009,          /* the token lacks a grant, or the registry requires TLS */
    REGFAST_ETLS = -5010,             /* no valid certificate, no TLS, or a token that needs TLS */
    REGFAST_ENOTREADY = -5100,        /* a watch lacks its copy, or a member its keys */
    REGFAST_EQUEUEFULL = -5101,       /* too many requests are submitted and not yet collected */
    REGFAST_ERETRY = -5102,           /* reading a list was interrupted repeatedly */
    REGFAST_EFORKED = -5103,          /* the handle belongs to the parent of this process */
    REGFAST_EMISDIRECTED = -5104,     /* another member should serve the key */
    REGFAST_ESTATELOST = -5105,       /* a member has left without handing over all its keys */
};

/* Describes a code in a few words.
 * Lifetime: until the thread's next call. */
REGFAST_API const char *regfast_strerror(int code);

/* The version of the library at run time, for example "0.6.0". It may be newer than this header. */
REGFAST_API const char *regfast_version(void);
