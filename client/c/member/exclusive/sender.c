/* SPDX-License-Identifier: MIT */
#include "client/c/member/exclusive/sender.h"

#include <errno.h>
#include <stdlib.h>

#include "core/base/thread.h"
#include "core/encoding/bytes.h"

static struct rf_sender *sender_of(struct regfast_message *message)
{
    return RF_CONTAINER(message, struct rf_sender, message);
}

/* Keeps the first error, so that a callback that ignores one cannot complete the message. */
static int fail(struct rf_sender *sender, int code)
{
    if (sender->code == 0) {
        sender->code = code < 0 ? code : -EIO;
    }
    return sender->code;
}

static int check(struct rf_sender *sender)
{
    return atomic_load(&sender->is_canceled) ? fail(sender, -ECANCELED) : sender->code;
}

static int flush(struct rf_sender *sender)
{
    if (sender->code < 0 || sender->buffered_size == 0) {
        return sender->code;
    }
    const int code = sender->write(sender->write_context, sender->buffer, sender->buffered_size);
    sender->buffered_size = 0;
    return code != 0 ? fail(sender, code) : 0;
}

static void append(struct rf_sender *sender, struct rf_slice bytes)
{
    while (bytes.size > 0 && sender->code == 0) {
        const size_t room = sizeof(sender->buffer) - sender->buffered_size;
        const size_t size = bytes.size < room ? bytes.size : room;
        memcpy(sender->buffer + sender->buffered_size, bytes.data, size);
        sender->buffered_size += size;
        bytes = rf_slice_after(bytes, size);
        if (size == room) {
            (void)flush(sender); /* an error is kept */
        }
    }
}

static void append_head(struct rf_sender *sender, uint32_t first, uint32_t second)
{
    uint8_t head[RF_ENTRY_HEAD_SIZE];
    rf_store_le32(head, first);
    rf_store_le32(head + 4, second);
    append(sender, rf_slice(head, sizeof(head)));
}

int regfast_message_add(struct regfast_message *message, const void *key, size_t key_size,
                        const void *value, size_t value_size)
{
    if (message == NULL) {
        return -EINVAL;
    }
    struct rf_sender *sender = sender_of(message);
    if (sender->write == NULL || (key == NULL && key_size > 0) ||
        (value == NULL && value_size > 0)) {
        return fail(sender, -EINVAL);
    }
    if (key_size > REGFAST_KEY_SIZE_MAX || value_size > REGFAST_VALUE_SIZE_MAX) {
        return fail(sender, REGFAST_ELIMIT);
    }
    if (check(sender) == 0) {
        append_head(sender, (uint32_t)key_size, (uint32_t)value_size);
        append(sender, rf_slice(key, key_size));
        append(sender, rf_slice(value, value_size));
        sender->entries_count++;
    }
    return sender->code;
}

int regfast_message_write(struct regfast_message *message,
                          int (*write)(void *context, const void *data, size_t size), void *context)
{
    if (message == NULL || write == NULL || sender_of(message)->write != NULL) {
        return -EINVAL;
    }
    struct rf_sender *sender = sender_of(message);
    const struct regfast_exclusive_options *options = sender->options;
    sender->write = write;
    sender->write_context = context;
    size_t size;
    uint8_t *ticket = rf_ticket_encode(&sender->ticket, options->secret, &size);
    if (ticket == NULL) {
        return fail(sender, -ENOMEM);
    }
    append(sender, rf_slice(ticket, size));
    free(ticket);
    /* The receiver drops its old entries while the new ones are packed. */
    if (sender->ticket.kind != RF_MESSAGE_OFFER && flush(sender) == 0 && check(sender) == 0) {
        const int code = options->pack(options->context, &sender->ticket.keys, message);
        if (code != 0) {
            return fail(sender, code);
        }
    }
    /* The keys of a canceled message may have been dropped while they were packed. */
    if (check(sender) == 0) {
        append_head(sender, RF_END_MARK, sender->entries_count);
    }
    return flush(sender);
}

static void *run(void *context)
{
    struct rf_sender *sender = context;
    (void)pthread_setname_np(pthread_self(), "rf-transfer"); /* cosmetic */
    sender->options->send(sender->options->context, &sender->message);
    sender->message.reply[sizeof(sender->message.reply) - 1] = '\0';
    atomic_store(&sender->is_done, true);
    (void)sem_post(sender->on_done); /* fails only if it has been posted very often */
    return NULL;
}

struct rf_sender *rf_sender_start(const struct regfast_exclusive_options *options,
                                  const struct rf_ticket *ticket, const char *addr,
                                  uint32_t timeout_ms, sem_t *on_done)
{
    const size_t ranges_size = ticket->keys.count * sizeof(ticket->keys.ranges[0]);
    struct rf_sender *sender = calloc(1, sizeof(*sender) + ranges_size);
    if (sender == NULL) {
        return NULL;
    }
    sender->options = options;
    sender->on_done = on_done;
    sender->ticket = *ticket;
    sender->ticket.keys.ranges = memcpy(sender->ranges, ticket->keys.ranges, ranges_size);
    if (ticket->keys.bitmap != NULL) {
        sender->ticket.keys.bitmap = memcpy(sender->bitmap, ticket->keys.bitmap, RF_BITMAP_SIZE);
    }
    sender->message = (struct regfast_message){.id = sender->ticket.receiver.id,
                                               .addr = strcpy(sender->addr, addr),
                                               .timeout_ms = timeout_ms};
    if (rf_thread_start(&sender->thread, run, sender) < 0) {
        free(sender);
        return NULL;
    }
    return sender;
}

void rf_sender_free(struct rf_sender *sender)
{
    (void)pthread_join(sender->thread, NULL);
    free(sender);
}
