/* SPDX-License-Identifier: MIT */
#include "net/lease/embedded.h"

#include "core/lease/quota.h"
#include "core/value/record.h"

static int execute(struct rf_leases *leases, struct rf_lease_order order)
{
    const struct rf_lease_request *request = &order.request;
    struct rf_pending_write *write = order.write;
    const bool is_put = request->op == RF_LEASE_PUT;
    if (is_put && request->lease.token != nullptr) {
        const struct rf_lease_usage usage = rf_leases_usage(leases, request);
        if (rf_lease_check_quota(&usage, request->lease.token, order.quota, &write->result) < 0) {
            write->lease_result.is_over_quota = true;
            return RF_ELIMIT;
        }
    }
    const int code = rf_leases_write(leases, request, order.admit, order.context,
                                     &write->lease_result, &write->version, &write->result);
    if (code != 0 || !is_put || !request->is_held || order.is_reduced) {
        return code;
    }
    write->delegation = rf_leases_delegate(leases, &request->lease);
    struct rf_lease_view view;
    if (rf_leases_find(leases, request->lease.member.group, request->lease.member.id, &view)) {
        write->stored = (const struct rf_lease *)rf_record_retain(&view.lease->member);
    }
    return 0;
}

static bool submit(struct rf_lease_backend *backend, const struct rf_lease_order *order)
{
    if (order->request.op == RF_LEASE_CLOSED) {
        rf_leases_refused(backend->shared->leases, &order->request);
    } else {
        order->write->result.code = execute(backend->shared->leases, *order);
    }
    return false;
}

static size_t revoke_leases(struct rf_lease_backend *backend, size_t *cursor,
                            rf_leases_is_revoked *is_revoked, void *context)
{
    return rf_leases_revoke(backend->shared->leases, cursor, is_revoked, context);
}

static void visit_checks(struct rf_lease_backend *backend, rf_leases_visit_check *visit,
                         void *context)
{
    rf_leases_visit_checks(backend->shared->leases, visit, context);
}

static uint64_t checks_version(struct rf_lease_backend *backend)
{
    return rf_leases_checks_version(backend->shared->leases);
}

static int report_check(struct rf_lease_backend *backend, const struct rf_lease *lease,
                        const struct rf_lease_check_result *result)
{
    return rf_leases_report_check(backend->shared->leases, lease, result);
}

struct rf_lease_backend rf_lease_embedded_backend(void)
{
    return (struct rf_lease_backend){.source = RF_MEMBER_LEASE,
                                     .submit = submit,
                                     .revoke = revoke_leases,
                                     .visit_checks = visit_checks,
                                     .checks_version = checks_version,
                                     .report_check = report_check};
}
