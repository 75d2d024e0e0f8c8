/* SPDX-License-Identifier: MIT
 *
 * hosts.c - tells core/probing which leased members are at which hosts.
 */
#include "core/lease/hosts.h"

#include <string.h>
#include <sys/param.h>

#include "core/lease/private.h"

void rf_leases_report_probe(struct rf_leases *leases, const char *host, bool is_answered)
{
    rf_hosts_report_probe(&leases->hosts, host, is_answered, leases->time.now_ns);
}

void rf_leases_hosts_status(const struct rf_leases *leases, struct rf_hosts_status *ret_status)
{
    rf_hosts_get_status(&leases->hosts, ret_status);
}

void rf_lease_stop_probing(struct rf_leases *leases, struct rf_lease_member *member)
{
    if (member->probed != nullptr) {
        rf_hosts_remove_member(&leases->hosts, &member->group->probed, member->probed);
        member->probed = nullptr;
    }
}

static bool may_probe(const struct rf_hosts *hosts, const struct rf_lease_member *member,
                      struct rf_host_port *ret_service)
{
    if (hosts->port == 0 || member->listed == nullptr || member->state == RF_MEMBER_LEFT) {
        return false;
    }
    const struct rf_lease *lease = member->listed->value.lease;
    if (lease->member.ttl_s == 0 ||
        rf_host_port_parse(lease->member.addr, 0, ret_service, nullptr) < 0) {
        return false;
    }
    /* The service's own port is silent during a pause too, once its accept queue is full. */
    return ret_service->port != hosts->port &&
           (lease->allows_local || !rf_host_is_local_ip(ret_service->host));
}

static uint32_t timeout_of(const struct rf_lease_value *value)
{
    const struct rf_lease *lease = value->lease;
    const uint32_t timeout_s = rf_host_timeout_s(lease->member.meta);
    /* A client without a sequence could not override the tombstone when its host returns. */
    if (timeout_s == 0 || value->sequence == 0) {
        return 0;
    }
    const uint32_t total_s = timeout_s + lease->close_grace_s;
    return total_s < lease->member.ttl_s ? total_s : 0;
}

void rf_lease_update_probing(struct rf_leases *leases, struct rf_lease_member *member)
{
    struct rf_hosts *hosts = &leases->hosts;
    struct rf_host_port service;
    if (!may_probe(hosts, member, &service)) {
        rf_lease_stop_probing(leases, member);
        return;
    }
    if (member->probed != nullptr && strcmp(member->probed->host->name, service.host) != 0) {
        rf_lease_stop_probing(leases, member);
    }
    if (member->probed == nullptr) {
        member->probed =
            rf_hosts_add_member(hosts, &member->group->probed, member->id, service.host);
    }
    struct rf_probed_member *probed = member->probed;
    if (probed == nullptr) {
        return;
    }
    probed->member = member;
    const struct rf_lease *lease = member->listed->value.lease;
    probed->timeout_s = timeout_of(&member->listed->value);
    /* A renewal is overdue after half of the TTL at the latest. */
    const uint32_t verdict_s = MAX(probed->timeout_s, lease->member.ttl_s / 2);
    probed->host->verdict_s = MAX(probed->host->verdict_s, verdict_s);
    rf_hosts_set_running(hosts, probed, rf_lease_member_is_running(member));
}
