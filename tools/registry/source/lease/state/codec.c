/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/state/codec.h"

#include <string.h>

/* protobuf-c does not modify a message that it packs. */
static char *to_field(const char *text)
{
    union {
        const char *text;
        char *field;
    } cast = {text != NULL ? text : ""};
    return cast.field;
}

static const char *from_field(const char *field)
{
    return field[0] != '\0' ? field : NULL;
}

RfPeer__Record rf_lease_fields_encode(const struct rf_lease_request *fields)
{
    RfPeer__Record record = RF_PEER__RECORD__INIT;
    record.group = to_field(fields->group);
    record.id = to_field(fields->id);
    record.instance = fields->instance;
    record.addr = to_field(fields->addr);
    record.check = to_field(fields->check);
    record.placement = to_field(fields->placement);
    record.hash_key = to_field(fields->hash_key);
    record.meta = to_field(fields->meta);
    record.allows_local = fields->allows_local;
    record.has_weight = fields->has_weight;
    record.weight = fields->weight;
    record.ttl_s = fields->ttl_s;
    record.is_unhealthy = fields->is_unhealthy;
    record.failure = fields->failure;
    record.check_interval_ms = fields->check_settings.interval_ms;
    record.check_timeout_ms = fields->check_settings.timeout_ms;
    record.check_fall = fields->check_settings.fall;
    record.check_rise = fields->check_settings.rise;
    record.output = to_field(fields->output);
    record.token = to_field(fields->token);
    record.points = fields->points;
    return record;
}

struct rf_lease_request rf_lease_fields_decode(const RfPeer__Record *record)
{
    return (struct rf_lease_request){
        .group = record->group,
        .id = record->id,
        .instance = record->instance,
        .addr = from_field(record->addr),
        .check = from_field(record->check),
        .placement = from_field(record->placement),
        .hash_key = from_field(record->hash_key),
        .meta = from_field(record->meta),
        .allows_local = record->allows_local,
        .has_weight = record->has_weight,
        .weight = record->weight,
        .ttl_s = record->ttl_s,
        .is_unhealthy = record->is_unhealthy,
        .failure = record->failure < RF_FAILURES_COUNT ? (enum rf_failure)record->failure
                                                       : RF_FAILURE_ERROR,
        .check_settings = {record->check_interval_ms, record->check_timeout_ms, record->check_fall,
                           record->check_rise},
        .output = from_field(record->output),
        .token = from_field(record->token),
        .points = record->points,
    };
}

enum rf_member_reason rf_lease_reason_decode(const RfPeer__Record *record,
                                             enum rf_member_reason fallback)
{
    return record->reason < RF_MEMBER_REASONS_COUNT ? (enum rf_member_reason)record->reason
                                                    : fallback;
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
    if (message == NULL || message->value == 0 || message->value > RF_LEASES_SIZE_MAX ||
        message->stamp >= RF_LEASE_NUMBER_MAX) {
        return (struct rf_lease_size){0};
    }
    struct rf_lease_size size = {.value = message->value, .stamp = message->stamp};
    for (size_t i = 0; i < message->n_left_runs && i < RF_LEASES_LEFT_RUNS_MAX; i++) {
        size.left_runs[i] = message->left_runs[i];
    }
    return size;
}
