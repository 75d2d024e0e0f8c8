/* SPDX-License-Identifier: MIT */
#include "bench/load/workload.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/random.h"
#include "core/encoding/bytes.h"
#include "core/encoding/percent.h"
#include "core/wire/wire.h"

constexpr int ESCAPED_SIZE = 3 * RF_NAME_SIZE_MAX + 1;
constexpr int GRPC_PREFIX_SIZE = 5;

const char *const rf_bench_protocol_names[] = {
    "registry", "ceiling",       "redis", "memcached", "registry-grpc",
    "grpc-go",  "registry-http", "nginx", nullptr,
};

const char *rf_bench_authorization(const struct rf_credentials *credentials,
                                   char text[RF_BENCH_AUTHORIZATION_SIZE])
{
    text[0] = '\0';
    if (credentials != nullptr && credentials->token[0] != '\0') {
        snprintf(text, RF_BENCH_AUTHORIZATION_SIZE, "Bearer %s", credentials->token);
    }
    return text;
}

void rf_bench_key(uint32_t number, char ret_key[RF_BENCH_KEY_SIZE])
{
    char text[RF_BENCH_KEY_SIZE + 1];
    int size = snprintf(text, sizeof(text), "key:%012u", number);
    RF_ASSERT(size == RF_BENCH_KEY_SIZE);
    memcpy(ret_key, text, RF_BENCH_KEY_SIZE);
}

const char *rf_bench_group(const struct rf_bench_workload_config *config, uint32_t number,
                           char text[RF_NAME_SIZE_MAX + 1])
{
    if (config->groups_count <= 1) {
        return config->group;
    }
    snprintf(text, RF_NAME_SIZE_MAX + 1, "%s-%05u", config->group, number % config->groups_count);
    return text;
}

/* ---- distributions ---- */

void rf_bench_draw_uniform(uint32_t *draws, size_t draws_count, uint32_t keys_count, uint64_t seed)
{
    struct rf_random random = {seed};
    for (size_t done = 0; done < draws_count; done += keys_count) {
        size_t count = MIN(draws_count - done, keys_count);
        /* Inside-out Fisher-Yates shuffle. The last permutation may be truncated. */
        for (uint32_t number = 0; number < keys_count; number++) {
            uint64_t place = rf_random_below(&random, number + 1);
            if (number < count && place != number) {
                draws[done + number] = draws[done + place];
            }
            if (place < count) {
                draws[done + place] = number;
            }
        }
    }
}

static uint32_t find_weight(const double *cumulated, uint32_t count, double value)
{
    uint32_t low = 0;
    uint32_t high = count - 1;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (cumulated[middle] > value) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

int rf_bench_draw_zipf(uint32_t *draws, size_t draws_count, uint32_t keys_count, double exponent,
                       uint64_t seed, struct rf_error *err)
{
    double *cumulated = malloc(keys_count * sizeof(*cumulated));
    if (cumulated == nullptr) {
        return rf_error_set(err, -ENOMEM, "weights of %u keys: out of memory", keys_count);
    }
    double sum = 0;
    for (uint32_t i = 0; i < keys_count; i++) {
        sum += pow((double)i + 1, -exponent);
        cumulated[i] = sum;
    }
    struct rf_random random = {seed};
    for (size_t i = 0; i < draws_count; i++) {
        double fraction = (double)(rf_random_next(&random) >> 11) * 0x1p-53; /* in [0, 1) */
        draws[i] = find_weight(cumulated, keys_count, fraction * sum);
    }
    free(cumulated);
    return 0;
}

/* ---- requests ---- */

static size_t encode_text(uint8_t *out, size_t out_size, const char *before, uint32_t number,
                          const char *after)
{
    char key[RF_BENCH_KEY_SIZE];
    rf_bench_key(number, key);
    int size = snprintf((char *)out, out_size, "%s%.*s%s", before, RF_BENCH_KEY_SIZE, key, after);
    return size > 0 && (size_t)size < out_size ? (size_t)size : 0;
}

/* Percent-encodes a name. Returns `escaped`. */
static const char *escape(const char *name, char escaped[ESCAPED_SIZE])
{
    rf_percent_encode(escaped, rf_slice_text(name), "-_");
    return escaped;
}

static size_t encode_get(uint8_t *out, size_t out_size,
                         const struct rf_bench_workload_config *config, const char *group,
                         uint32_t number)
{
    char escaped[ESCAPED_SIZE];
    char before[ESCAPED_SIZE + 32];
    snprintf(before, sizeof(before), "GET /v1/match/%s/", escape(group, escaped));
    char query[ESCAPED_SIZE + 32] = "";
    if (config->zone != nullptr) {
        snprintf(query, sizeof(query), "?zone=%s%s", escape(config->zone, escaped),
                 config->spread ? "&spread=true" : "");
    } else if (config->spread) {
        strcpy(query, "?spread=true");
    }
    char value[RF_BENCH_AUTHORIZATION_SIZE];
    char after[sizeof(query) + sizeof(value) + 128];
    const bool has_token = rf_bench_authorization(config->credentials, value)[0] != '\0';
    snprintf(after, sizeof(after),
             "%s HTTP/1.1\r\nHost: localhost\r\nUser-Agent: regfast-bench%s%s\r\n\r\n", query,
             has_token ? "\r\nAuthorization: " : "", value);
    return encode_text(out, out_size, before, number, after);
}

/* Returns the end of the field. */
static uint8_t *write_text_field(uint8_t *at, size_t field, const char *text)
{
    constexpr int LENGTH_DELIMITED = 2;
    const size_t length = strlen(text);
    RF_ASSERT(length <= UINT8_MAX);
    *at++ = (uint8_t)(field << 3 | LENGTH_DELIMITED);
    *at++ = (uint8_t)length;
    if (length >= 128) {
        *at++ = 1; /* the varint's second byte */
    }
    return mempcpy(at, text, length);
}

/* Writes the prefix of a gRPC message, and returns the size of both. */
static size_t end_message(uint8_t *message, const uint8_t *end)
{
    const size_t size = (size_t)(end - message);
    message[0] = 0;
    rf_store_be32(message + 1, (uint32_t)(size - GRPC_PREFIX_SIZE));
    return size;
}

size_t rf_bench_grpc_message(uint8_t *out, const char *const *texts, size_t count)
{
    uint8_t *at = out + GRPC_PREFIX_SIZE;
    for (size_t i = 0; i < count; i++) {
        at = write_text_field(at, i + 1, texts[i]);
    }
    return end_message(out, at);
}

size_t rf_bench_grpc_add_options(uint8_t *message, size_t size, const char *zone, bool flag)
{
    constexpr int ZONE_FIELD = 5;
    constexpr int FLAG_FIELD = 6;
    uint8_t *at = message + size;
    if (zone != nullptr && zone[0] != '\0') {
        at = write_text_field(at, ZONE_FIELD, zone);
    }
    if (flag) {
        *at++ = FLAG_FIELD << 3;
        *at++ = 1;
    }
    return end_message(message, at);
}

static size_t encode_call(uint8_t *out, const struct rf_bench_workload_config *config,
                          const char *group, uint32_t number)
{
    char key[RF_BENCH_KEY_SIZE + 1] = "";
    rf_bench_key(number, key);
    const size_t size = rf_bench_grpc_message(out, (const char *[]){group, key}, 2);
    return rf_bench_grpc_add_options(out, size, config->zone, config->spread);
}

static struct rf_match_options options_of(const struct rf_bench_workload_config *config)
{
    return (struct rf_match_options){.zone =
                                         rf_slice_text(config->zone != nullptr ? config->zone : ""),
                                     .spread = config->spread};
}

static size_t encode_match_with(uint8_t *out, size_t out_size, uint32_t position, const char *group,
                                uint32_t number, struct rf_match_options options)
{
    char key[RF_BENCH_KEY_SIZE];
    rf_bench_key(number, key);
    const struct rf_wire_match_with_request request = {rf_slice_text(group),
                                                       rf_slice(key, sizeof(key)), options};
    return rf_wire_match_with_request_encode(out, out_size, position, &request);
}

static size_t encode_match(uint8_t *out, size_t out_size, uint32_t position, const char *group,
                           const uint32_t *draws, uint32_t keys_count)
{
    static const size_t key_size = RF_BENCH_KEY_SIZE;
    char texts[RF_WIRE_KEYS_MAX][RF_BENCH_KEY_SIZE];
    struct rf_slice keys[RF_WIRE_KEYS_MAX];
    struct rf_slice name = rf_slice_text(group);
    for (uint32_t i = 0; i < keys_count; i++) {
        rf_bench_key(draws[i], texts[i]);
        keys[i] = rf_slice(texts[i], key_size);
    }
    return keys_count == 1
               ? rf_wire_match_request_encode(out, out_size, position, name, keys[0])
               : rf_wire_match_many_request_encode(out, out_size, position, name, keys, keys_count);
}

static size_t encode(const struct rf_bench_workload_config *config, uint8_t *out, size_t out_size,
                     uint32_t position, const uint32_t *draws)
{
    char text[RF_NAME_SIZE_MAX + 1];
    const char *group = rf_bench_group(config, draws[0], text);
    switch (config->protocol) {
    case RF_BENCH_REGISTRY:
    case RF_BENCH_CEILING:
        if (rf_bench_has_options(config)) {
            return encode_match_with(out, out_size, position, group, draws[0], options_of(config));
        }
        return encode_match(out, out_size, position, group, draws, config->keys_per_request);
    case RF_BENCH_REDIS:
        return encode_text(out, out_size, "*2\r\n$3\r\nGET\r\n$16\r\n", draws[0], "\r\n");
    case RF_BENCH_MEMCACHED:
        return encode_text(out, out_size, "mg ", draws[0], " v\r\n");
    case RF_BENCH_REGISTRY_GRPC:
    case RF_BENCH_GRPC_GO:
        return encode_call(out, config, group, draws[0]);
    case RF_BENCH_REGISTRY_HTTP:
    case RF_BENCH_NGINX:
        return encode_get(out, out_size, config, group, draws[0]);
    }
    return 0;
}

static int check(const struct rf_bench_workload_config *config, struct rf_error *err)
{
    if (config->keys_count < 1 || config->keys_count > RF_BENCH_KEYS_MAX) {
        return rf_error_set(err, -EINVAL, "%u keys, allowed 1..%d", config->keys_count,
                            RF_BENCH_KEYS_MAX);
    }
    bool is_store = config->protocol == RF_BENCH_REDIS || config->protocol == RF_BENCH_MEMCACHED;
    bool is_wire = config->protocol == RF_BENCH_REGISTRY || config->protocol == RF_BENCH_CEILING;
    uint32_t per_request_max = is_wire ? RF_WIRE_KEYS_MAX : 1;
    if (config->keys_per_request < 1 || config->keys_per_request > per_request_max) {
        return rf_error_set(err, -EINVAL, "%u keys a request, allowed 1..%u for %s",
                            config->keys_per_request, per_request_max,
                            rf_bench_protocol_names[config->protocol]);
    }
    if (config->groups_count > config->keys_count / config->keys_per_request &&
        config->groups_count > 1) {
        return rf_error_set(err, -EINVAL, "%u keys are too few for %u groups; raise -keys",
                            config->keys_count, config->groups_count);
    }
    if (config->groups_count > 1 && rf_bench_is_grpc(config->protocol)) {
        return rf_error_set(err, -EINVAL,
                            "option -groups is only for the binary protocol and HTTP");
    }
    const size_t size_max = RF_NAME_SIZE_MAX - (config->groups_count > 1 ? strlen("-00000") : 0);
    if (!is_store && (config->group[0] == '\0' || strlen(config->group) > size_max)) {
        return rf_error_set(err, -EINVAL, "group '%.20s': %zu bytes, allowed 1..%zu", config->group,
                            strlen(config->group), size_max);
    }
    const struct rf_match_options options = options_of(config);
    return rf_match_options_check(&options, err);
}

static int draw(struct rf_bench_workload *workload, struct rf_error *err)
{
    const struct rf_bench_workload_config *config = &workload->config;
    size_t draws_count = (size_t)workload->requests_count * config->keys_per_request;
    if (config->zipf_exponent > 0) {
        return rf_bench_draw_zipf(workload->draws, draws_count, config->keys_count,
                                  config->zipf_exponent, config->seed, err);
    }
    rf_bench_draw_uniform(workload->draws, draws_count, config->keys_count, config->seed);
    return 0;
}

int rf_bench_workload_init(struct rf_bench_workload *workload,
                           const struct rf_bench_workload_config *config, struct rf_error *err)
{
    *workload = (struct rf_bench_workload){.config = *config};
    int code = check(config, err);
    if (code < 0) {
        return code;
    }
    uint32_t per_request = config->keys_per_request;
    uint32_t draws_min =
        config->zipf_exponent > 0 ? RF_BENCH_ZIPF_DRAWS_MIN : RF_BENCH_UNIFORM_DRAWS_MIN;
    uint32_t draws_count = MAX(config->keys_count, draws_min);
    workload->requests_count = (draws_count + per_request - 1) / per_request;
    static const uint32_t zeros[RF_WIRE_KEYS_MAX];
    uint8_t probe[RF_WIRE_REQUEST_SIZE_MAX];
    workload->request_size = (uint32_t)encode(config, probe, sizeof(probe), 0, zeros);
    if (workload->request_size == 0) {
        return rf_error_set(err, -EINVAL, "%u keys do not fit a request of %d bytes", per_request,
                            RF_WIRE_REQUEST_SIZE_MAX);
    }
    size_t requests_size = (size_t)workload->requests_count * workload->request_size;
    workload->requests = malloc(requests_size + 1); /* the text encoders append a NUL */
    workload->draws =
        malloc((size_t)workload->requests_count * per_request * sizeof(*workload->draws));
    if (workload->requests == nullptr || workload->draws == nullptr) {
        code = rf_error_set(err, -ENOMEM, "%u requests: out of memory", workload->requests_count);
    }
    if (code == 0) {
        code = draw(workload, err);
    }
    for (uint32_t i = 0; code == 0 && i < workload->requests_count; i++) {
        size_t offset = (size_t)i * workload->request_size;
        size_t size = encode(config, workload->requests + offset, requests_size + 1 - offset, i,
                             workload->draws + (size_t)i * per_request);
        RF_ASSERT(size == workload->request_size);
    }
    if (code < 0) {
        rf_bench_workload_fini(workload);
    }
    return code;
}

void rf_bench_workload_fini(struct rf_bench_workload *workload)
{
    free(workload->requests);
    free(workload->draws);
    workload->requests = nullptr;
    workload->draws = nullptr;
}
