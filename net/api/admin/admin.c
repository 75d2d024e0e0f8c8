/* SPDX-License-Identifier: MIT */
#include "net/api/admin/admin.h"

#include <errno.h>

#include "net/base/scan.h"
#include "net/rpc/wait.h"
#include "net/service/write/write.h"

/* Fills in a zeroed `admin` from the body. Errors: -EINVAL. */
typedef int parser(const struct rf_request *request, json_t *body, struct rf_admin_request *admin,
                   struct rf_error *err);

/* The value may be a key, so no message repeats it. */
static int set_argument(struct rf_admin_request *admin, const char *field, const char *value,
                        struct rf_error *err)
{
    const size_t size = strlen(value);
    if (size == 0 || size >= sizeof(admin->argument)) {
        return rf_error_set(err, -EINVAL, "%s has %zu bytes, allowed 1..%zu", field, size,
                            sizeof(admin->argument) - 1);
    }
    if (!rf_text_is_clean(value)) {
        return rf_error_set(err, -EINVAL, "%s contains a control character", field);
    }
    memcpy(admin->argument, value, size + 1);
    return 0;
}

static int parse_force_leave(const struct rf_request *, json_t *body,
                             struct rf_admin_request *admin, struct rf_error *err)
{
    const char *name;
    int prune = 0;
    json_error_t error;
    if (json_unpack_ex(body, &error, 0, "{s:s, s?:b !}", "name", &name, "prune", &prune) < 0) {
        return rf_error_set(err, -EINVAL,
                            "%s; expected the string name and optionally the boolean prune",
                            error.text);
    }
    admin->op = RF_ADMIN_FORCE_LEAVE;
    admin->prune = prune != 0;
    return set_argument(admin, "name", name, err);
}

static int parse_cluster_size(const struct rf_request *, json_t *body,
                              struct rf_admin_request *admin, struct rf_error *err)
{
    json_int_t size = 0;
    json_error_t error;
    if (json_unpack_ex(body, &error, 0, "{s?:I !}", "size", &size) < 0) {
        return rf_error_set(err, -EINVAL, "%s; expected optionally the integer size", error.text);
    }
    if (json_object_size(body) > 0 && (size < 1 || size > UINT32_MAX)) {
        return rf_error_set(err, -EINVAL, "size %lld: expected the number of registries", size);
    }
    admin->op = RF_ADMIN_CLUSTER_SIZE;
    admin->size = (uint32_t)size;
    return 0;
}

static int parse_panic_threshold(const struct rf_request *, json_t *body,
                                 struct rf_admin_request *admin, struct rf_error *err)
{
    json_int_t percent = -1;
    json_error_t error;
    if (json_unpack_ex(body, &error, 0, "{s?:I !}", "percent", &percent) < 0) {
        return rf_error_set(err, -EINVAL, "%s; expected optionally the integer percent",
                            error.text);
    }
    if (json_object_size(body) > 0 && (percent < 0 || percent > 100)) {
        return rf_error_set(err, -EINVAL, "percent %lld: allowed 1..100, or 0 for off", percent);
    }
    admin->op = RF_ADMIN_PANIC_THRESHOLD;
    admin->percent = (int)percent;
    return 0;
}

/* No message repeats a part of the request, because a key may be anywhere in it. */
static int parse_keyring(const struct rf_request *request, json_t *body,
                         struct rf_admin_request *admin, struct rf_error *err)
{
    const struct rf_slice operation = rf_request_param(request, "operation");
    admin->op = RF_ADMIN_KEYRING_LIST;
    while (!rf_scan_is(operation, rf_admin_op_name(admin->op))) {
        if (admin->op++ == RF_ADMIN_KEYRING_REMOVE) {
            return rf_error_set(err, -EINVAL,
                                "unknown keyring operation, allowed list, install, use, remove");
        }
    }
    const char *key = nullptr;
    int force = 0;
    if (json_unpack(body, "{s?:s, s?:I, s?:b !}", "key", &key, "relay", &admin->relay_factor,
                    "force", &force) < 0) {
        return rf_error_set(
            err, -EINVAL, "expected only the string key, the integer relay and the boolean force");
    }
    admin->force = force != 0;
    if ((key == nullptr) != (admin->op == RF_ADMIN_KEYRING_LIST)) {
        return rf_error_set(err, -EINVAL, "keyring %s %s", rf_admin_op_name(admin->op),
                            key == nullptr ? "needs a key" : "takes no key");
    }
    return key == nullptr ? 0 : set_argument(admin, "key", key, err);
}

struct admin_call {
    struct rf_writes *writes;
    struct rf_pending_write *pending;
};

static void fini(void *state)
{
    const struct admin_call *admin = state;
    rf_service_end_write(admin->writes, admin->pending);
}

/* False: the call has failed. */
static bool submit(const struct rf_request *request, parser *parse, const char *example,
                   struct rf_pending_write **pending)
{
    const struct rf_service_context *context = request->context;
    json_auto_t *body = rf_writer_size(&request->call->request.body) == 0
                            ? json_object()
                            : rf_request_json(request, JSON_REJECT_DUPLICATES, example);
    if (body == nullptr) {
        rf_rpc_fail_memory(request->call); /* unless it has failed already */
        return false;
    }
    struct rf_error err = {};
    struct rf_admin_request admin = {};
    int code = parse(request, body, &admin, &err);
    if (code == 0) {
        const struct rf_write_caller caller = {.client_state = request->call->client_state,
                                               .is_woken = &request->call->is_woken};
        code = rf_service_start_admin(context, &caller, &admin, pending, &err);
    }
    if (code < 0) {
        rf_rpc_fail_error(request->call, &err);
        return false;
    }
    return true;
}

static void run(const struct rf_request *request, parser *parse, const char *example)
{
    struct rf_rpc *call = request->call;
    struct admin_call *admin = rf_rpc_state(call, sizeof(*admin), fini);
    if (admin == nullptr ||
        (admin->pending == nullptr && !submit(request, parse, example, &admin->pending))) {
        return;
    }
    admin->writes = request->context->writes;
    const struct rf_write_step step = rf_service_step_admin(request->context, admin->pending);
    if (!step.is_ended) {
        rf_rpc_sleep(call, request->context, step.wake_ns);
    } else if (step.code != RF_CODE_OK) {
        rf_rpc_fail(call, step.code, "%s", step.message);
    } else {
        struct rf_writer *out = rf_request_reply_json(request);
        rf_write(out, admin->pending->response);
        rf_write(out, "\n");
    }
}

void rf_admin_force_leave(const struct rf_request *request)
{
    run(request, parse_force_leave, "{\"name\":\"web-3\"}");
}

void rf_admin_cluster_size(const struct rf_request *request)
{
    run(request, parse_cluster_size, "{\"size\":3}");
}

void rf_admin_panic_threshold(const struct rf_request *request)
{
    run(request, parse_panic_threshold, "{\"percent\":50}");
}

void rf_admin_keyring(const struct rf_request *request)
{
    run(request, parse_keyring, "{\"key\":\"BASE64\"}");
}
