/* SPDX-License-Identifier: MIT
 *
 * exclusive.h - part of <regfast.h>: moving a member's state without losing a write.
 */

/*
 * ---- regfast_acquire: serve keys whose state moves with them, and lose no write ----
 *
 * With the exclusive handover, a member serves only the keys that it holds. When the ring gives
 * some of them to another member, the library stops them, waits for their requests, and sends their
 * entries. Unless a member fails or the time limit passes, at most one member holds a key, with all
 * its acknowledged writes. A crash loses the member's state, and in a partition two members can
 * hold a key. The callback `reset` names the keys that have lost their state.
 *
 * To turn it on, register by lease with the options `exclusive` and `handover_watch`. The time
 * limit is `handover_timeout_ms`. The group's placement must be "v2" or "crc32". Listen before you
 * register. Read and change a key's state only between regfast_acquire and regfast_release. Leave
 * with regfast_drain_and_leave, which takes at most three times the limit besides its own times.
 * After regfast_leave, the keys are reset as after a crash.
 *
 * The application carries the messages between members: see regfast_message_write. The rules and
 * the messages are defined in docs/reference/exclusive-handover.md.
 */

/* A set of keys. It is valid until the callback that has received it returns. */
struct regfast_keys;

/* A request that has been admitted, and keeps its key at this member. */
struct regfast_permit;

struct regfast_message;

enum {
    REGFAST_VALUE_SIZE_MAX = 16 * 1024 * 1024, /* maximum size of an entry's value in bytes */
};

/*
 * The options of an exclusive member. The callbacks run on the library's threads, or within the
 * functions of a receiver, possibly before regfast_register returns. They must not call functions
 * on the registration. `install`, `drop` and `reset` are called one at a time. They run beside
 * `pack` and beside requests for other keys, so the state needs a lock.
 */
struct regfast_exclusive_options {
    size_t size;   /* sizeof(struct regfast_exclusive_options) */
    void *context; /* of all callbacks */
    /* Calls regfast_message_add for each entry of `keys`, and returns 0 or a negative code. Hold no
     * lock of the state during that call, which waits for the network; required */
    int (*pack)(void *context, const struct regfast_keys *keys, struct regfast_message *message);
    /* Stores one entry, and returns 0. After a negative code the transfer is repeated; required */
    int (*install)(void *context, const void *key, size_t key_size, const void *value,
                   size_t value_size);
    /* Deletes the entries of `keys`; required */
    void (*drop)(void *context, const struct regfast_keys *keys);
    /* Learns that `keys` start empty, before they are served. The reason is "new_group", "crash",
     * "timeout", "conflict", "not_exclusive" or "placement". NULL: none */
    void (*reset)(void *context, const struct regfast_keys *keys, const char *reason);
    /* Sends one message: see regfast_message_write. Several may run at once; required */
    void (*send)(void *context, struct regfast_message *message);
    /* Called when keys have stopped or arrived. An event loop then checks its waiting requests and
     * its permits. NULL: none */
    void (*on_change)(void *context);
    /* Receives a warning, without a newline, about lost state or a failed message. NULL: none */
    void (*log)(void *context, const char *line);
    /* Shared by the members of the group: 16 to 1024 bytes. A message without proof of it is
     * refused. NULL is allowed only without a token and TLS toward the registries */
    const char *secret;
    const char *second_secret; /* accepted too, while the secret is being changed; NULL: none */
    /* 1: before this member joins, leaves or calls regfast_handover, the entries are copied while
     * their keys are still served. The keys then pause only for what has changed since */
    uint64_t first_copy;
};

/*
 * Tests whether a key is in the set.
 * Returns 1 if it is, otherwise 0.
 */
REGFAST_API int regfast_keys_include(const struct regfast_keys *keys, const void *key,
                                     size_t key_size);

/* The share of the ring that the set is taken from: 0..1. */
REGFAST_API double regfast_keys_share(const struct regfast_keys *keys);

/*
 * Admits a request for a key that this member holds. If the key is on its way here, it waits for up
 * to `timeout_ms`, which may be 0. It does not keep other requests for the same key away.
 * Ownership: Pass *ret_permit to regfast_release, before you free the registration.
 * Threads: any, until regfast_registration_free.
 * Errors: REGFAST_EMISDIRECTED another member should serve the key, or this one has left: refuse
 * the request, so that its client retries; -ETIMEDOUT the key has not arrived yet; -EINVAL an
 * argument is invalid, or the member is not exclusive; -ENOMEM.
 */
REGFAST_API int regfast_acquire(struct regfast_registration *registration, const void *key,
                                size_t key_size, uint32_t timeout_ms,
                                struct regfast_permit **ret_permit);

/*
 * Tests whether the key is to move. All keys of its transfer then wait for the release. After half
 * of the time limit they move, and this key loses its state. So a stream or a long request must
 * end.
 * Returns 1 if it is, otherwise 0.
 * Threads: any.
 */
REGFAST_API int regfast_permit_is_stopped(const struct regfast_permit *permit);

/*
 * Ends the request, and frees the permit. NULL is allowed.
 * Threads: any.
 */
REGFAST_API void regfast_release(struct regfast_permit *permit);

/* The counters of an exclusive member, for the application's metrics. */
struct regfast_exclusive_status {
    size_t size;          /* sizeof(struct regfast_exclusive_status); set it before the call */
    double held_share;    /* of the group's keys: 0..1 */
    double pending_share; /* that it has still to hand over */
    uint64_t transfers_sent;
    uint64_t transfers_received;
    uint64_t transfers_failed; /* were given up, or left a key out; that state is probably lost */
    uint64_t messages_failed; /* could not be sent, authenticated or installed; they are repeated */
    uint64_t resets;          /* for any reason but "new_group" */
};

/*
 * Reads the counters.
 * Threads: any, until regfast_registration_free.
 * Errors: -EINVAL an argument is NULL, `size` is not set, or the member is not exclusive.
 */
REGFAST_API int regfast_exclusive_status(struct regfast_registration *registration,
                                         struct regfast_exclusive_status *ret_status);

/*
 * ---- regfast_message_write: carry the messages of the exclusive handover ----
 *
 * A message is a stream of bytes, and its reply is one word. To work with members in other
 * languages, send it as the body of the HTTP request POST /.regfast/handover to the receiver's
 * address, and return the word as the body of the response.
 *
 * The callback `send` connects, calls regfast_message_write, and stores the reply. The server
 * passes the body of each such request to a receiver.
 */

/* A message to another member. Valid until `send` returns. */
struct regfast_message {
    const char *id;      /* of the receiver */
    const char *addr;    /* of the receiver */
    uint32_t timeout_ms; /* `send` should return within this time */
    /* `send` stores the receiver's reply here, as a string. After a failure it stores the reason,
     * for the log */
    char reply[REGFAST_ERROR_SIZE];
};

/*
 * Produces the message, once, by calling `write` with pieces of up to 64 KiB. That function returns
 * 0 when it has sent the piece, or a negative code. It sets the pace at which `pack` runs.
 * Errors: the code of `write` or `pack`, or those of regfast_message_add; -EINVAL an argument is
 * NULL, or this is a second call; -ENOMEM. Close the connection after any of them.
 */
REGFAST_API int regfast_message_write(struct regfast_message *message,
                                      int (*write)(void *context, const void *data, size_t size),
                                      void *context);

/*
 * Adds an entry, from the callback `pack`. A key may have many entries, which are installed in the
 * same order. After an error the whole message fails.
 * Errors: -ECANCELED the message is no longer wanted; REGFAST_ELIMIT the key or the value is too
 * large; -EINVAL an argument is invalid; the code of `write`.
 */
REGFAST_API int regfast_message_add(struct regfast_message *message, const void *key,
                                    size_t key_size, const void *value, size_t value_size);

/*
 * Takes in one message. It keeps the ticket and one entry at a time in memory.
 * Threads: one at a time. Different receivers are independent.
 */
struct regfast_receiver;

/*
 * Begins to receive a message.
 * Ownership: Pass *ret_receiver to regfast_receiver_finish, before you free the registration.
 * Threads: any, until regfast_registration_free.
 * Errors: -EINVAL an argument is NULL, or the member is not exclusive; -ENOMEM.
 */
REGFAST_API int regfast_receiver_new(struct regfast_registration *registration,
                                     struct regfast_receiver **ret_receiver);

/*
 * Passes the next bytes of the message, in pieces of any size. It may call `drop` and `install`.
 * Errors: REGFAST_EDENIED the proof of the secret is wrong; REGFAST_EMALFORMED the bytes are no
 * message; -EINVAL an argument is NULL; -ENOMEM. After any of them, stop reading and finish.
 */
REGFAST_API int regfast_receiver_write(struct regfast_receiver *receiver, const void *data,
                                       size_t size);

/*
 * Ends the message, also one that has broken off, and frees the receiver. *ret_reply is the word to
 * send back, in static memory.
 * Returns the HTTP status of the reply.
 * Errors: -EINVAL an argument is NULL.
 */
REGFAST_API int regfast_receiver_finish(struct regfast_receiver *receiver, const char **ret_reply);
