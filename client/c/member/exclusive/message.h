/* SPDX-License-Identifier: MIT
 *
 * message.h - the messages between exclusive members: docs/reference/exclusive-handover.md.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_MESSAGE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_MESSAGE_H

#include "client/c/member/exclusive/keys.h"
#include "core/base/slice.h"
#include "core/value/member.h"

enum {
    RF_TICKET_SIZE_MAX = 8 * 1024 * 1024,
    RF_ENTRY_HEAD_SIZE = 8,
};

#define RF_END_MARK UINT32_MAX /* in place of the size of a key */

/* The values are those on the wire. */
enum rf_message_kind { RF_MESSAGE_OFFER = 1, RF_MESSAGE_TRANSFER, RF_MESSAGE_COPY };

enum rf_reply { RF_REPLY_OK, RF_REPLY_RETRY, RF_REPLY_GONE, RF_REPLY_DENIED, RF_REPLY_INVALID };

const char *rf_reply_word(enum rf_reply reply);
int rf_reply_http_status(enum rf_reply reply);

/* Returns false if `text` is no reply. */
bool rf_reply_parse(const char *text, enum rf_reply *ret_reply);

/* One process of a group. */
struct rf_process {
    char id[RF_NAME_SIZE_MAX + 1];
    uint64_t instance;
};

static inline bool rf_process_is(const struct rf_process *process, const char *id,
                                 uint64_t instance)
{
    return process->instance == instance && strcmp(process->id, id) == 0;
}

struct rf_ticket {
    enum rf_message_kind kind;
    char group[RF_NAME_SIZE_MAX + 1];
    struct rf_process sender;
    struct rf_process receiver;
    uint64_t number;
    uint64_t copy; /* the first copy that a transfer builds on; only then `keys` has a bitmap */
    struct regfast_keys keys;
};

/*
 * Encodes the start of a message: the ticket with its size and its proof.
 * Ownership: free the result. It is NULL if out of memory.
 */
uint8_t *rf_ticket_encode(const struct rf_ticket *ticket, const char *secret, size_t *ret_size);

/* A parser for one message, which may arrive in any pieces. Set `secrets`, and zero the rest. */
struct rf_parser {
    const char *secrets[2]; /* a proof must match one of them; the second may be NULL */

    /* Valid from the event that reports them: the ticket until rf_parser_fini, and an entry until
     * the next call. */
    struct rf_ticket ticket;
    struct rf_slice key;
    struct rf_slice value;

    /* private */
    enum { RF_AT_SIZE, RF_AT_TICKET, RF_AT_HEAD, RF_AT_ENTRY, RF_AT_END } at;
    uint8_t *buffer; /* the part that is being read */
    size_t size;
    size_t capacity;
    size_t wanted_size;
    uint32_t key_size;
    uint32_t entries_count;
    void *ticket_arrays;
};

enum rf_parser_event {
    RF_PARSED_NOTHING, /* the input is used up */
    RF_PARSED_TICKET,  /* with a valid proof */
    RF_PARSED_ENTRY,
    RF_PARSED_END,
};

/*
 * Consumes `input` up to the next event, and returns that. Memory grows only with the bytes that
 * have arrived, up to the size of one ticket and one entry.
 * Errors, which are final: RF_EDENIED a wrong proof; RF_EMALFORMED; -ENOMEM.
 */
int rf_parser_next(struct rf_parser *parser, struct rf_slice *input);

void rf_parser_fini(struct rf_parser *parser);

#endif
