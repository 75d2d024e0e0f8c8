/* SPDX-License-Identifier: MIT */
#include "core/lease/codec.h"

#include <pthread.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/field.h"

bool rf_lease_is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= RF_NAME_SIZE_MAX && rf_text_is_printable(text);
}

/* record_fields[i] describes the field of the protobuf message Record that has the same name as
 * rf_lease_fields[i]. If Record has no such field, record_fields[i].name is NULL. */
static struct rf_field record_fields[RF_FIELDS_MAX];
static pthread_once_t record_fields_once = PTHREAD_ONCE_INIT;

static void find_record_fields(void)
{
    RF_FIELD_EACH(field, rf_lease_fields, 0) {
        record_fields[field - rf_lease_fields] =
            rf_message_field(&rf_peer__record__descriptor, field);
    }
}

RfPeer__Record rf_lease_fields_encode(const struct rf_lease *lease)
{
    (void)pthread_once(&record_fields_once, find_record_fields);
    RfPeer__Record record = RF_PEER__RECORD__INIT;
    RF_FIELD_EACH(field, rf_lease_fields, 0) {
        const struct rf_field *place = &record_fields[field - rf_lease_fields];
        if (place->name != nullptr && rf_field_is_string(field)) {
            rf_field_set_text(place, &record, rf_to_field(rf_field_text(field, lease)));
        } else if (place->name != nullptr) {
            rf_field_set_number(place, &record, rf_field_number(field, lease));
        }
    }
    return record;
}

struct rf_lease rf_lease_fields_decode(const RfPeer__Record *record)
{
    (void)pthread_once(&record_fields_once, find_record_fields);
    struct rf_lease lease = {};
    RF_FIELD_EACH(field, rf_lease_fields, 0) {
        const struct rf_field *place = &record_fields[field - rf_lease_fields];
        if (place->name != nullptr && rf_field_is_string(field)) {
            rf_field_set_text(field, &lease, rf_from_field(rf_field_text(place, record)));
        } else if (place->name != nullptr &&
                   (field->type != RF_FIELD_ENUM || rf_field_number(place, record) <= field->max)) {
            rf_field_set_number(field, &lease, rf_field_number(place, record));
        }
    }
    lease.member.group = record->group; /* an empty `group` or `id` must not become NULL */
    lease.member.id = record->id;
    return lease;
}

RfPeer__Size rf_lease_size_encode(struct rf_lease_size *size)
{
    RfPeer__Size message = RF_PEER__SIZE__INIT;
    message.value = size->value;
    message.stamp = size->stamp;
    message.left_runs = size->left_runs;
    while (message.n_left_runs < RF_LEASES_LEFT_RUNS_MAX &&
           size->left_runs[message.n_left_runs] != 0) {
        message.n_left_runs++;
    }
    return message;
}

struct rf_lease_size rf_lease_size_decode(const RfPeer__Size *message)
{
    if (message == nullptr || message->value == 0 || message->value > RF_LEASES_SIZE_MAX ||
        message->stamp >= RF_LEASE_NUMBER_MAX) {
        return (struct rf_lease_size){};
    }
    struct rf_lease_size size = {.value = message->value, .stamp = message->stamp};
    for (size_t i = 0; i < message->n_left_runs && i < RF_LEASES_LEFT_RUNS_MAX; i++) {
        size.left_runs[i] = message->left_runs[i];
    }
    return size;
}

RfPeer__PanicThreshold rf_lease_panic_threshold_encode(struct rf_lease_panic_threshold threshold)
{
    RfPeer__PanicThreshold message = RF_PEER__PANIC_THRESHOLD__INIT;
    message.percent = threshold.percent;
    message.stamp = threshold.stamp;
    return message;
}

struct rf_lease_panic_threshold
rf_lease_panic_threshold_decode(const RfPeer__PanicThreshold *message)
{
    return message == nullptr || message->percent > 100 || message->stamp >= RF_LEASE_NUMBER_MAX
               ? (struct rf_lease_panic_threshold){}
               : (struct rf_lease_panic_threshold){message->percent, message->stamp};
}

RfPeer__Drain rf_mark_record_encode(const struct rf_mark_record *record)
{
    RfPeer__Drain message = RF_PEER__DRAIN__INIT;
    message.group = rf_to_field(record->mark.group);
    *(record->mark.kind == RF_MARK_DRAIN ? &message.id : &message.member) =
        rf_to_field(record->mark.id);
    message.kind = record->mark.kind;
    message.weight = record->mark.weight;
    message.position = record->mark.position;
    message.key = rf_to_field(record->mark.key);
    message.reason = rf_to_field(record->mark.reason);
    message.since_ms = record->mark.since_ms;
    message.is_lifted = record->mark.is_lifted;
    message.stamp = record->stamp;
    message.remaining_ms = record->remaining_ms;
    return message;
}

struct rf_mark_record rf_mark_record_decode(const RfPeer__Drain *message)
{
    const struct rf_mark mark = {
        /* The kind of a later release makes the mark invalid. */
        .kind = (enum rf_mark_kind)MIN(message->kind, RF_MARK_KINDS_COUNT),
        .group = message->group,
        .id = message->kind == RF_MARK_DRAIN ? message->id : message->member,
        .reason = rf_from_field(message->reason),
        .since_ms = message->since_ms,
        .is_lifted = message->is_lifted,
        .weight = message->weight,
        .position = message->position,
        .key = rf_from_field(message->key),
    };
    return (struct rf_mark_record){mark, message->stamp, message->remaining_ms};
}
