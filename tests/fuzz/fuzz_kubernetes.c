/* SPDX-License-Identifier: MIT
 *
 * fuzz_kubernetes.c - the input as the responses of an API server to a reflector. A form feed ends
 * a response, a vertical tab breaks its connection, a tab lets a second pass, and a backspace makes
 * the following response that of the next channel: the probe, custom slices, Services. Every member
 * is valid, and all memory is accounted for.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "net/source/kubernetes/reflector.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool put(struct rf_kubernetes_context *context, const struct rf_source_group *group)
{
    RF_ASSERT(context->size <= context->size_max && (group->is_claimed || group->count == 0));
    for (size_t i = 0; i < group->count; i++) {
        const struct rf_member *reported = &group->members[i];
        for (size_t j = 0; j < i; j++) {
            RF_ASSERT(strcmp(group->members[j].id, reported->id) != 0);
        }
        struct rf_member member = *reported;
        member.group = group->name;
        member.placement = nullptr; /* the reconciler ignores a bad one, and caps the weight */
        member.weight = MIN(member.weight, RF_REPLICAS_MAX);
        RF_ASSERT(rf_member_check(&member, nullptr) == 0);
    }
    return true;
}

static void skip(struct rf_kubernetes_context *, const char *object, const char *reason)
{
    RF_ASSERT(strlen(object) > 0 && (reason == nullptr || strlen(reason) > 0));
}

static const struct rf_group_state *find(struct rf_kubernetes_context *, const char *)
{
    return nullptr;
}

static void list_nothing(struct rf_reflector *reflector, enum rf_reflector_channel channel,
                         const char *kind)
{
    struct rf_reflector_request request;
    char page[128];
    snprintf(page, sizeof(page),
             "{\"kind\":\"%s\",\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}", kind);
    RF_ASSERT(rf_reflector_begin(reflector, channel, RF_S, &request));
    rf_reflector_receive(reflector, channel, rf_slice_text(page), RF_S);
    rf_reflector_end(reflector, channel, 200, nullptr, RF_S);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_kubernetes_context context = {
        .size_max = 64 << 10, .put = put, .find = find, .skip = skip};
    struct rf_reflector *reflector = rf_reflector_new(&context, nullptr);
    RF_ASSERT(reflector != nullptr);
    list_nothing(reflector, RF_REFLECTOR_SERVICES, "ServiceList");
    list_nothing(reflector, RF_REFLECTOR_CUSTOM, "EndpointSliceList");
    bool is_running[RF_REFLECTOR_CHANNELS_COUNT] = {false};
    enum rf_reflector_channel channel = RF_REFLECTOR_DATA;
    uint64_t now_ns = RF_S;
    for (size_t start = 0, i = 0; i <= size; i++) {
        const uint8_t mark = i < size ? data[i] : '\f';
        if (mark != '\f' && mark != '\v' && mark != '\t' && mark != '\b') {
            continue;
        }
        if (!is_running[channel]) {
            struct rf_reflector_request request;
            now_ns += RF_REFLECTOR_PROBE_INTERVAL_MS * RF_MS;
            is_running[channel] = rf_reflector_begin(reflector, channel, now_ns, &request);
            RF_ASSERT(is_running[channel] ? strpbrk(request.path, " \r\n#") == nullptr
                                          : channel == RF_REFLECTOR_PROBE);
        }
        if (is_running[channel] && i > start) {
            rf_reflector_receive(reflector, channel, rf_slice(data + start, i - start), now_ns);
        }
        start = i + 1;
        if (mark == '\f' || mark == '\v') {
            if (is_running[channel]) {
                rf_reflector_end(reflector, channel, 200, mark == '\v' ? "reset" : nullptr, now_ns);
            }
            is_running[channel] = false;
            channel = RF_REFLECTOR_DATA;
        }
        channel = mark == '\b'
                      ? (channel + RF_REFLECTOR_CHANNELS_COUNT - 1) % RF_REFLECTOR_CHANNELS_COUNT
                      : channel;
        now_ns += mark == '\t' ? RF_S : 0;
        (void)rf_reflector_tick(reflector, now_ns);
    }
    rf_reflector_free(reflector);
    RF_ASSERT(context.size == 0);
    return 0;
}
