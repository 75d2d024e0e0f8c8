/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/state/codec.h"

#include <string.h>

#include "core/base/text.h"
#include "tools/registry/store/field.h"

bool rf_lease_is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= RF_NAME_SIZE_MAX && rf_text_is_printable(text);
}

RfPeer__Record rf_lease_fields_encode(const struct rf_lease_request *fields)
{
    RfPeer__Record record = RF_PEER__RECORD__INIT;
    record.group = rf_to_field(fields->group);
    record.id = rf_to_field(fields->id);
    record.instance = fields->instance;
    record.addr = rf_to_field(fields->addr);
    const bool is_grpc = fields->check != NULL && strncmp(fields->check, "grpc", 4) == 0;
    record.check = rf_to_field(is_grpc ? "tcp" : fields->check);
    record.grpc_check = rf_to_field(is_grpc ? fields->check : NULL);
    record.placement = rf_to_field(fields->placement);
    record.hash_key = rf_to_field(fields->hash_key);
    record.meta = rf_to_field(fields->meta);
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
    record.output = rf_to_field(fields->output);
    record.token = rf_to_field(fields->token);
    record.points = fields->points;
    return record;
}

struct rf_lease_request rf_lease_fields_decode(const RfPeer__Record *record)
{
    return (struct rf_lease_request){
        .group = record->group,
        .id = record->id,
        .instance = record->instance,
        .addr = rf_from_field(record->addr),
        .check = rf_from_field(record->grpc_check[0] != '\0' ? record->grpc_check : record->check),
        .placement = rf_from_field(record->placement),
        .hash_key = rf_from_field(record->hash_key),
        .meta = rf_from_field(record->meta),
        .allows_local = record->allows_local,
        .has_weight = record->has_weight,
        .weight = record->weight,
        .ttl_s = record->ttl_s,
        .is_unhealthy = record->is_unhealthy,
        .failure = record->failure < RF_FAILURES_COUNT ? (enum rf_failure)record->failure
                                                       : RF_FAILURE_ERROR,
        .check_settings = {record->check_interval_ms, record->check_timeout_ms, record->check_fall,
                           record->check_rise},
        .output = rf_from_field(record->output),
        .token = rf_from_field(record->token),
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
    return message == NULL || message->percent > 100 || message->stamp >= RF_LEASE_NUMBER_MAX
               ? (struct rf_lease_panic_threshold){0}
               : (struct rf_lease_panic_threshold){message->percent, message->stamp};
}

RfPeer__Drain rf_drain_record_encode(const struct rf_drain_record *record)
{
    RfPeer__Drain message = RF_PEER__DRAIN__INIT;
    message.group = rf_to_field(record->drain.group);
    message.id = rf_to_field(record->drain.id);
    message.reason = rf_to_field(record->drain.reason);
    message.since_ms = record->drain.since_ms;
    message.is_lifted = record->drain.is_lifted;
    message.stamp = record->stamp;
    message.remaining_ms = record->remaining_ms;
    return message;
}

struct rf_drain_record rf_drain_record_decode(const RfPeer__Drain *message)
{
    return (struct rf_drain_record){.drain = {.group = message->group,
                                              .id = message->id,
                                              .reason = rf_from_field(message->reason),
                                              .since_ms = message->since_ms,
                                              .is_lifted = message->is_lifted},
                                    .stamp = message->stamp,
                                    .remaining_ms = message->remaining_ms};
}
