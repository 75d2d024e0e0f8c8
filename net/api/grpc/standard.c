/* SPDX-License-Identifier: MIT */
#include "net/api/grpc/methods.h"

#include <health.pb-c.h>
#include <r.pb-c.h>
#include <reflection.pb-c.h>
#include <regfast.pb-c.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "net/api/assets.h"
#include "net/base/scan.h"
#include "net/rpc/wait.h"
#include "net/service/lookup.h"

#define HEALTH(name) GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__##name

/* Poll interval of Health.Watch. A registry takes a second or more to leave. */
constexpr int HEALTH_POLL_MS = 500;

static const struct file {
    const char *name;
    const ProtobufCServiceDescriptor *service;
    const struct rf_slice *descriptors;
} files[] = {
    {"r.proto", &r__descriptor, &rf_r_descriptors},
    {"health.proto", &grpc__health__v1__health__descriptor, &rf_health_descriptors},
    {"regfast.proto", &regfast__v1__registry__descriptor, &rf_regfast_descriptors},
};

constexpr int FILES_COUNT = RF_COUNTOF(files);

/* ---- health ---- */

static Grpc__Health__V1__HealthCheckResponse
check(const struct rf_service_context *context, const Grpc__Health__V1__HealthCheckRequest *request)
{
    bool is_known = request->service.len == 0;
    for (size_t i = 0; i < FILES_COUNT; i++) {
        is_known |= rf_scan_is(rf_protobuf_bytes(request->service), files[i].service->name);
    }
    Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = !is_known                                       ? HEALTH(SERVICE_UNKNOWN)
                      : rf_service_unready_reason(context) == nullptr ? HEALTH(SERVING)
                                                                      : HEALTH(NOT_SERVING);
    return response;
}

void rf_grpc_health_check(struct rf_rpc *call, const struct rf_service_context *context,
                          const void *message)
{
    const Grpc__Health__V1__HealthCheckRequest *request = message;
    const Grpc__Health__V1__HealthCheckResponse response = check(context, request);
    if (response.status == HEALTH(SERVICE_UNKNOWN)) {
        rf_rpc_fail(call, RF_CODE_NOT_FOUND, "unknown service %s; leave the name empty",
                    RF_SCAN_QUOTED(rf_protobuf_bytes(request->service)));
    } else {
        rf_protobuf_add(call, &response.base);
    }
}

void rf_grpc_health_watch(struct rf_rpc *call, const struct rf_service_context *context,
                          const void *message)
{
    const Grpc__Health__V1__HealthCheckResponse response = check(context, message);
    unsigned *sent_status = rf_rpc_state(call, sizeof(*sent_status), nullptr);
    if (sent_status == nullptr) {
        return;
    }
    if (*sent_status != response.status) { /* 0 is UNKNOWN, which is never sent */
        *sent_status = response.status;
        rf_protobuf_add(call, &response.base);
    }
    rf_rpc_sleep(call, context, context->now_ns + HEALTH_POLL_MS * RF_MS);
}

/* ---- reflection ---- */

static bool is_part(struct rf_slice symbol, const char *parent, const char *part)
{
    return rf_scan_skip(&symbol, parent) && rf_scan_skip(&symbol, ".") && rf_scan_is(symbol, part);
}

/* None of our messages contains itself, so the recursion ends. */
static bool message_has(const ProtobufCMessageDescriptor *message, struct rf_slice symbol)
{
    bool has = rf_scan_is(symbol, message->name);
    for (unsigned i = 0; !has && i < message->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->fields[i];
        has = is_part(symbol, message->name, field->name) ||
              (field->type == PROTOBUF_C_TYPE_MESSAGE && message_has(field->descriptor, symbol)) ||
              (field->type == PROTOBUF_C_TYPE_ENUM &&
               rf_scan_is(symbol, ((const ProtobufCEnumDescriptor *)field->descriptor)->name));
    }
    return has;
}

static bool service_has(const ProtobufCServiceDescriptor *service, struct rf_slice symbol)
{
    bool has = rf_scan_is(symbol, service->name);
    for (unsigned i = 0; !has && i < service->n_methods; i++) {
        const ProtobufCMethodDescriptor *method = &service->methods[i];
        has = is_part(symbol, service->name, method->name) || message_has(method->input, symbol) ||
              message_has(method->output, symbol);
    }
    return has;
}

static const struct file *find_file(const Reflection__Request *request)
{
    const bool is_by_name = request->question_case == REFLECTION__REQUEST__QUESTION_FILE;
    const struct rf_slice name = rf_protobuf_bytes(request->symbol); /* a union of texts */
    for (size_t i = 0; i < FILES_COUNT; i++) {
        if (is_by_name ? rf_scan_is(name, files[i].name) : service_has(files[i].service, name)) {
            return &files[i];
        }
    }
    return nullptr;
}

static void list_services(struct rf_rpc *call, Reflection__Response response)
{
    Reflection__Name names[FILES_COUNT];
    Reflection__Name *items[FILES_COUNT];
    for (size_t i = 0; i < FILES_COUNT; i++) {
        items[i] = &names[i];
        reflection__name__init(&names[i]);
        names[i].name = rf_protobuf_text(files[i].service->name);
    }
    Reflection__Names list = REFLECTION__NAMES__INIT;
    list.n_names = FILES_COUNT;
    list.names = items;
    response.services = &list;
    rf_protobuf_add(call, &response.base);
}

void rf_grpc_reflect(struct rf_rpc *call, const struct rf_service_context *, const void *message)
{
    const Reflection__Request *request = message;
    Reflection__Response response = REFLECTION__RESPONSE__INIT;
    response.host = request->host;
    response.request = (Reflection__Request *)request;
    if (request->question_case == REFLECTION__REQUEST__QUESTION_SERVICES) {
        list_services(call, response);
        return;
    }
    Reflection__Name type = REFLECTION__NAME__INIT;
    Reflection__Error error = REFLECTION__ERROR__INIT;
    const struct file *file = find_file(request);
    if (file == nullptr) {
        error.code = RF_GRPC_NOT_FOUND;
        error.message = rf_protobuf_text("no such file, symbol or extension");
        response.error = &error;
    } else if (request->question_case == REFLECTION__REQUEST__QUESTION_EXTENSIONS_OF) {
        type.name = request->extensions_of;
        response.extensions_of = &type;
    } else {
        response.files =
            (ProtobufCBinaryData){file->descriptors->size, (uint8_t *)file->descriptors->data};
    }
    rf_protobuf_add(call, &response.base);
}
