/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/lease/renewals.h"

#include <errno.h>

#include "core/base/clock.h"

constexpr int SILENCE_MS = 2000;
/* the pause between status requests while the leader is unknown */
constexpr int SEARCH_INTERVAL_MS = 500;
constexpr int CONFIRM_INTERVAL_MS = 5000;

static void fail_all(struct rf_etcd_renewals *renewals, const struct rf_error *failure)
{
    renewals->stream = nullptr;
    renewals->is_leader = renewals->is_at_leader = renewals->is_repeated = false;
    struct rf_etcd_renewal *renewal;
    while ((renewal = RF_LIST_POP(&renewals->sent, struct rf_etcd_renewal, link)) != nullptr) {
        renewals->callback(renewals->context, renewal, INT64_MAX, failure);
    }
}

static void move_stream(struct rf_etcd_renewals *renewals);

static void on_response(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_renewals *renewals = context;
    const Etcd__KeepAliveResponse *response = message;
    struct rf_etcd_renewal *renewal = RF_LIST_FIRST(&renewals->sent, struct rf_etcd_renewal, link);
    if (failure != nullptr && failure->code == RF_EAUTH && !renewals->is_repeated) {
        /* etcd 3.5.30 and 3.7.5 check the stream's token at each renewal, and end the stream once
         * the token has expired. The client gets a new token for the next stream. */
        renewals->is_repeated = true;
        renewals->stream = nullptr;
        renewals->moved_ns = rf_clock_ns();
        move_stream(renewals);
    } else if (failure != nullptr) {
        fail_all(renewals, failure);
    } else if (renewal != nullptr && renewal->lease == response->id) {
        static const struct rf_error ended = {RF_ENOTFOUND, "the lease has ended"};
        /* Behind a load balancer, the stream can reach another node than the status request. */
        const bool is_latest = renewals->is_at_leader && response->header != nullptr &&
                               response->header->member_id == renewals->leader_id;
        renewals->is_repeated = false;
        renewals->moved_ns = rf_clock_ns();
        rf_list_remove(&renewals->sent, &renewal->link);
        renewals->callback(renewals->context, renewal,
                           is_latest ? response->header->revision : INT64_MAX,
                           response->ttl > 0 ? nullptr : &ended);
    }
}

/* Sends the request for a renewal, and opens the stream first if necessary. */
static void send_renewal(struct rf_etcd_renewals *renewals, const struct rf_etcd_renewal *renewal)
{
    Etcd__KeepAliveRequest request = ETCD__KEEP_ALIVE_REQUEST__INIT;
    request.id = renewal->lease;
    if (renewals->stream != nullptr) {
        rf_etcd_call_send(renewals->stream, &request.base);
        return;
    }
    renewals->stream = rf_etcd_call_start(renewals->client, RF_ETCD_KEEP_ALIVE, &request.base, 0,
                                          on_response, renewals);
    renewals->is_at_leader = renewals->is_leader;
    if (renewals->is_at_leader) {
        rf_etcd_call_pin(renewals->stream, renewals->endpoint);
    }
}

static void move_stream(struct rf_etcd_renewals *renewals)
{
    rf_etcd_call_cancel(renewals->stream);
    renewals->stream = nullptr;
    renewals->is_at_leader = false;
    RF_LIST_EACH(renewal, &renewals->sent, struct rf_etcd_renewal, link) {
        send_renewal(renewals, renewal);
    }
}

static void on_status(void *context, const void *message, const struct rf_error *failure)
{
    struct rf_etcd_renewals *renewals = context;
    const Etcd__StatusResponse *response = message;
    renewals->status = nullptr;
    renewals->is_leader = failure == nullptr && response->header != nullptr &&
                          response->header->member_id == response->leader;
    renewals->leader_id = renewals->is_leader ? response->leader : 0;
    renewals->endpoint += !renewals->is_leader;
    renewals->ask_ns =
        rf_clock_ns() + (renewals->is_leader ? CONFIRM_INTERVAL_MS : SEARCH_INTERVAL_MS) * RF_MS;
    if (renewals->is_leader != renewals->is_at_leader) {
        move_stream(renewals);
    }
}

static void look_for_leader(struct rf_etcd_renewals *renewals, uint64_t now_ns)
{
    if (renewals->status == nullptr && now_ns >= renewals->ask_ns) {
        const Etcd__StatusRequest request = ETCD__STATUS_REQUEST__INIT;
        renewals->status = rf_etcd_call_start(renewals->client, RF_ETCD_STATUS, &request.base,
                                              SILENCE_MS, on_status, renewals);
        rf_etcd_call_pin(renewals->status, renewals->endpoint);
    }
}

void rf_etcd_renewals_add(struct rf_etcd_renewals *renewals, struct rf_etcd_renewal *renewal)
{
    const uint64_t now_ns = rf_clock_ns();
    send_renewal(renewals, renewal);
    renewals->moved_ns = renewals->sent.first == nullptr ? now_ns : renewals->moved_ns;
    rf_list_append(&renewals->sent, &renewal->link);
    look_for_leader(renewals, now_ns);
}

uint64_t rf_etcd_renewals_run(struct rf_etcd_renewals *renewals, uint64_t now_ns)
{
    const uint64_t deadline_ns = renewals->moved_ns + SILENCE_MS * RF_MS;
    if (renewals->sent.first == nullptr) {
        return UINT64_MAX;
    }
    if (now_ns < deadline_ns) {
        return deadline_ns;
    }
    const struct rf_error failure = {-ETIMEDOUT, "no response to the renewal of a lease"};
    rf_etcd_call_cancel(renewals->stream);
    if (!renewals->is_at_leader) {
        rf_etcd_client_rotate(renewals->client, failure.text);
    }
    fail_all(renewals, &failure);
    return now_ns;
}
