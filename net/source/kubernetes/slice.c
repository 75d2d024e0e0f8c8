/* SPDX-License-Identifier: MIT */
#include "net/source/kubernetes/slice.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/countof.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/encoding/address.h"

constexpr int LABEL_SIZE_MAX = 63; /* of a namespace, and of a label's value */
constexpr int TEXT_SIZE = RF_NAME_SIZE_MAX + 1;
constexpr int VERSION_DIGITS_MAX = 19;

#define DEFAULT_PORT_NAME "http"
#define MANAGER_LABEL "endpointslice.kubernetes.io/managed-by"
#define CONTROLLER "endpointslice-controller.k8s.io"

int rf_kubernetes_charge(struct rf_kubernetes_context *context, size_t size, struct rf_error *err)
{
    if (size > context->size_max - context->size) {
        return rf_error_set(err, RF_ELIMIT,
                            "the EndpointSlices need more than %zu MiB: label fewer Services",
                            context->size_max >> 20);
    }
    context->size += size;
    return 0;
}

static const char *text_of(const json_t *value)
{
    const char *text = json_string_value(value);
    const size_t size = json_string_length(value);
    return size > 0 && size < TEXT_SIZE && strlen(text) == size && rf_text_is_printable(text)
               ? text
               : nullptr;
}

const char *rf_kubernetes_text(const json_t *object, const char *name)
{
    return text_of(json_object_get(object, name));
}

uint64_t rf_kubernetes_version(const json_t *object)
{
    const char *text = rf_kubernetes_text(json_object_get(object, "metadata"), "resourceVersion");
    const size_t digits = text != nullptr ? strspn(text, "0123456789") : 0;
    return digits > 0 && digits <= VERSION_DIGITS_MAX && text[digits] == '\0'
               ? strtoull(text, nullptr, 10)
               : 0;
}

bool rf_kubernetes_is_namespace(const char *name)
{
    const size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-");
    return size > 0 && size <= LABEL_SIZE_MAX && name[size] == '\0' && name[0] != '-' &&
           name[size - 1] != '-';
}

/* A slice while it is read. `head` points into the object, and into the buffers here. */
struct draft {
    struct rf_kubernetes_context *context;
    const json_t *endpoints; /* NULL if the slice contributes no members */
    uint16_t port;
    bool has_names; /* its addresses are host names */
    char key[sizeof("Service") + LABEL_SIZE_MAX + 1 + TEXT_SIZE];
    char group[2 * (LABEL_SIZE_MAX + 1)];
    char placement[TEXT_SIZE];
    char problem[2 * TEXT_SIZE];
    struct rf_endpoint_slice *head;
};

static void skip(const struct draft *draft, const char *reason)
{
    draft->head->problem = reason;
}

/* The API server writes null for an empty array. */
static bool is_array_or_absent(const json_t *value)
{
    return value == nullptr || json_is_null(value) || json_is_array(value);
}

/* A sum, because the order of the ports varies. */
static uint64_t hash_ports(const json_t *ports)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < json_array_size(ports); i++) {
        const json_t *port = json_array_get(ports, i);
        uint64_t hash = (uint64_t)json_integer_value(json_object_get(port, "port"));
        static const char *const fields[] = {"name", "protocol", "appProtocol"};
        for (size_t k = 0; k < RF_COUNTOF(fields); k++) {
            const struct rf_slice text = rf_slice_text(rf_kubernetes_text(port, fields[k]));
            hash = XXH3_64bits_withSeed(text.data, text.size, hash);
        }
        sum += hash;
    }
    return sum;
}

/* `name` may be NULL. Returns 0 if there is no such port. */
static uint16_t find_port(const json_t *ports, const char *name)
{
    const bool takes_any = name == nullptr && json_array_size(ports) == 1;
    for (size_t i = 0; i < json_array_size(ports); i++) {
        const json_t *port = json_array_get(ports, i);
        if (takes_any || rf_text_is_equal(rf_kubernetes_text(port, "name"),
                                          name != nullptr ? name : DEFAULT_PORT_NAME)) {
            const json_int_t number = json_integer_value(json_object_get(port, "port"));
            return number > 0 && number <= UINT16_MAX ? (uint16_t)number : 0;
        }
    }
    return 0;
}

/* Identifies the name of the only port. Returns 0 if there are several ports, or none. */
static uint64_t hash_only_port(const json_t *ports)
{
    const struct rf_slice name =
        rf_slice_text(rf_kubernetes_text(json_array_get(ports, 0), "name"));
    return json_array_size(ports) == 1 ? XXH3_64bits(name.data, name.size) | 1 : 0;
}

static bool is_unknown_label(const char *name)
{
    static const char *const known[] = {RF_KUBERNETES_GROUP_LABEL, "regfast/port", "regfast/weight",
                                        "regfast/placement", "regfast/keep-unready"};
    for (size_t i = 0; i < RF_COUNTOF(known); i++) {
        if (strcmp(name, known[i]) == 0) {
            return false;
        }
    }
    return strncmp(name, "regfast/", strlen("regfast/")) == 0;
}

static void report_unknown_label(struct draft *draft, const json_t *labels)
{
    const char *name;
    const json_t *value;
    json_object_foreach((json_t *)labels, name, value)
    {
        if (is_unknown_label(name)) {
            snprintf(draft->problem, sizeof(draft->problem),
                     "the label %s is ignored: expected group, port, weight, placement or "
                     "keep-unready after regfast/",
                     RF_QUOTED(name));
            skip(draft, draft->problem);
            return;
        }
    }
}

/* An invalid label is ignored, so that a typo does not empty the group. */
static void read_labels(struct draft *draft, const json_t *labels)
{
    struct rf_endpoint_slice *head = draft->head;
    report_unknown_label(draft, labels);
    const char *weight = rf_kubernetes_text(labels, "regfast/weight");
    head->weight = RF_REPLICAS_DEFAULT;
    head->has_weight = weight != nullptr && rf_member_parse_number(weight, &head->weight);
    if (weight != nullptr && !head->has_weight) {
        skip(draft, "the label regfast/weight is ignored: expected a number");
    }

    /* The value of a label cannot contain a colon. The reconciler validates the result. */
    const char *placement = rf_kubernetes_text(labels, "regfast/placement");
    if (placement != nullptr) {
        head->placement = memcpy(draft->placement, placement, strlen(placement) + 1);
        for (char *dash = draft->placement; (dash = strchr(dash, '-')) != nullptr;) {
            *dash = ':';
        }
    }

    const char *keep = rf_kubernetes_text(labels, "regfast/keep-unready");
    head->keeps_unready = rf_text_is_equal(keep, "true");
    if (keep != nullptr && !head->keeps_unready && strcmp(keep, "false") != 0) {
        skip(draft, "the label regfast/keep-unready is ignored: expected true or false");
    }
}

static void read_service(struct rf_endpoint_slice *head, const json_t *spec)
{
    const json_t *ports = json_object_get(spec, "ports");
    head->ports = hash_only_port(ports);
    head->has_several_ports = json_array_size(ports) > 1;
    head->is_external_name = rf_text_is_equal(rf_kubernetes_text(spec, "type"), "ExternalName");
    if (head->is_external_name) {
        head->why_empty = "a Service of the type ExternalName has no endpoints: give it another "
                          "type, and an EndpointSlice";
    } else if (json_object_size(json_object_get(spec, "selector")) > 0) {
        head->why_empty = "it has no EndpointSlice: check kube-controller-manager";
    } else {
        head->why_empty = "it has no selector and no EndpointSlice: create a slice with the "
                          "label " RF_KUBERNETES_SERVICE_LABEL;
    }
}

/* Leaves head->group empty if the object is malformed. */
static void read_head(struct draft *draft, const json_t *object, const json_t *labels,
                      const char *namespace)
{
    struct rf_endpoint_slice *head = draft->head;
    const bool is_service = head->kind == RF_KUBERNETES_SERVICES;
    const json_t *endpoints = json_object_get(object, "endpoints");
    const json_t *ports = json_object_get(object, "ports");
    const char *family = rf_kubernetes_text(object, "addressType");
    const char *group = rf_kubernetes_text(labels, RF_KUBERNETES_GROUP_LABEL);
    head->version = rf_kubernetes_version(object);
    if (group == nullptr || strlen(group) > LABEL_SIZE_MAX) {
        skip(draft, "the label " RF_KUBERNETES_GROUP_LABEL " needs a name of 1..63 characters");
        return;
    }
    if (head->version == 0 || (family == nullptr && !is_service) ||
        !is_array_or_absent(endpoints) || !is_array_or_absent(ports)) {
        skip(draft, "its resourceVersion, addressType, endpoints or ports are malformed");
        return;
    }
    snprintf(draft->group, sizeof(draft->group), "%s.%s", group, namespace);
    head->group = draft->group;
    if (is_service) {
        read_service(head, json_object_get(object, "spec"));
        return;
    }
    head->ports = hash_ports(ports);
    head->needs_service = rf_text_is_equal(rf_kubernetes_text(labels, MANAGER_LABEL), CONTROLLER);
    draft->has_names = strcmp(family, "FQDN") == 0;
    head->is_other_family =
        !draft->has_names && strcmp(family, draft->context->is_ipv6 ? "IPv6" : "IPv4") != 0;
    read_labels(draft, labels);
    if (head->is_other_family) {
        head->why_empty = draft->context->is_ipv6
                              ? "it has no IPv6 addresses: see -kubernetes-family"
                              : "it has no IPv4 addresses: see -kubernetes-family";
        return;
    }
    if (json_array_size(endpoints) == 0) {
        head->why_empty = "it has no endpoints: check that its selector matches running pods";
        return;
    }
    const char *port_name = rf_kubernetes_text(labels, "regfast/port");
    draft->port = find_port(ports, port_name);
    if (draft->port == 0) {
        skip(draft, RF_KUBERNETES_NO_PORT);
        return;
    }
    if (port_name == nullptr && find_port(ports, DEFAULT_PORT_NAME) == 0) {
        head->assumed_port = hash_only_port(ports);
    }
    draft->endpoints = endpoints;
}

struct endpoint_texts {
    char addr[TEXT_SIZE];
    char meta[2 * (sizeof("node=\n") + TEXT_SIZE)];
};

static const char *format_meta(const json_t *object, struct endpoint_texts *texts)
{
    const char *node = rf_kubernetes_text(object, "nodeName");
    const char *zone = rf_kubernetes_text(object, "zone");
    size_t size = 0;
    if (node != nullptr) {
        size = (size_t)snprintf(texts->meta, sizeof(texts->meta), "node=%s\n", node);
    }
    if (zone != nullptr) {
        size += (size_t)snprintf(texts->meta + size, sizeof(texts->meta) - size, "zone=%s\n", zone);
    }
    return size > 0 ? texts->meta : nullptr;
}

/* With publishNotReadyAddresses, `ready` is always true. An absent condition means serving. */
static bool is_serving(const json_t *conditions)
{
    const json_t *serving = json_object_get(conditions, "serving");
    return !json_is_false(json_is_boolean(serving) ? serving
                                                   : json_object_get(conditions, "ready"));
}

/* Returns false if `host` is not valid for the slice's addressType. */
static bool format_addr(const struct draft *draft, const char *host, char text[TEXT_SIZE])
{
    if (draft->has_names) {
        return rf_host_is_name(host) &&
               snprintf(text, TEXT_SIZE, "%s:%u", host, draft->port) < TEXT_SIZE;
    }
    uint32_t words[4];
    struct rf_address address = {.ip_size = draft->context->is_ipv6 ? 16 : 4, .port = draft->port};
    if (rf_ip_parse(host, strlen(host), words) != address.ip_size) {
        return false;
    }
    memcpy(address.ip, words, address.ip_size);
    (void)rf_address_format(&address, text);
    return true;
}

/* *ret_endpoint borrows from the object and from `texts`. Returns false if it has no address. */
static bool read_endpoint(const struct draft *draft, size_t index, struct endpoint_texts *texts,
                          struct rf_endpoint *ret_endpoint)
{
    const json_t *object = json_array_get(draft->endpoints, index);
    const char *host = text_of(json_array_get(json_object_get(object, "addresses"), 0));
    if (host == nullptr || !format_addr(draft, host, texts->addr)) {
        return false;
    }
    const char *pod = rf_kubernetes_text(json_object_get(object, "targetRef"), "name");
    const json_t *conditions = json_object_get(object, "conditions");
    *ret_endpoint = (struct rf_endpoint){
        .id = pod != nullptr ? pod : texts->addr,
        .addr = texts->addr,
        .meta = format_meta(object, texts),
        .is_terminating = json_is_true(json_object_get(conditions, "terminating")),
        .is_serving = is_serving(conditions),
    };
    return true;
}

/* Sets the size and the count in the head. */
static void measure(const struct draft *draft)
{
    struct rf_endpoint_slice *head = draft->head;
    head->size = sizeof(*head) + rf_text_size(head->key) + rf_text_size(head->group) +
                 rf_text_size(head->service) + rf_text_size(head->placement) +
                 rf_text_size(head->labels);
    for (size_t i = 0; i < json_array_size(draft->endpoints); i++) {
        struct endpoint_texts texts;
        struct rf_endpoint endpoint;
        if (read_endpoint(draft, i, &texts, &endpoint)) {
            head->count++;
            head->size += sizeof(endpoint) + rf_text_size(endpoint.id) +
                          rf_text_size(endpoint.addr) + rf_text_size(endpoint.meta);
        }
    }
    if (head->count < json_array_size(draft->endpoints)) {
        skip(draft, "an endpoint has no valid address");
    }
    head->size += rf_text_size(head->problem);
}

static void fill(const struct draft *draft, struct rf_endpoint_slice *slice)
{
    *slice = *draft->head;
    char *at = (char *)&slice->endpoints[slice->count];
    slice->key = rf_text_put(&at, slice->key);
    slice->group = rf_text_put(&at, slice->group);
    slice->service = rf_text_put(&at, slice->service);
    slice->placement = rf_text_put(&at, slice->placement);
    slice->labels = rf_text_put(&at, slice->labels);
    slice->problem = rf_text_put(&at, slice->problem);
    slice->why_empty = slice->why_empty != nullptr ? slice->why_empty : slice->problem;
    struct rf_endpoint *next = slice->endpoints;
    for (size_t i = 0; i < json_array_size(draft->endpoints); i++) {
        struct endpoint_texts texts;
        struct rf_endpoint endpoint;
        if (read_endpoint(draft, i, &texts, &endpoint)) {
            endpoint.id = rf_text_put(&at, endpoint.id);
            endpoint.addr = rf_text_put(&at, endpoint.addr);
            endpoint.meta = rf_text_put(&at, endpoint.meta);
            *next++ = endpoint;
        }
    }
}

static int allocate(const struct draft *draft, struct rf_endpoint_slice **ret_slice,
                    struct rf_error *err)
{
    measure(draft);
    const int code = rf_kubernetes_charge(draft->context, draft->head->size, err);
    if (code < 0) {
        return code;
    }
    *ret_slice = malloc(draft->head->size);
    if (*ret_slice == nullptr) {
        draft->context->size -= draft->head->size;
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    fill(draft, *ret_slice);
    return 0;
}

int rf_endpoint_slice_new(struct rf_kubernetes_context *context, enum rf_kubernetes_kind kind,
                          const json_t *object, const struct rf_endpoint_slice *service,
                          const char *namespace, struct rf_endpoint_slice **ret_slice,
                          struct rf_error *err)
{
    *ret_slice = nullptr;
    const json_t *metadata = json_object_get(object, "metadata");
    const char *name = rf_kubernetes_text(metadata, "name");
    const char *found = rf_kubernetes_text(metadata, "namespace");
    if (name == nullptr || found == nullptr || !rf_kubernetes_is_namespace(found) ||
        (namespace != nullptr && strcmp(found, namespace) != 0)) {
        context->skip(context, name != nullptr ? name : "EndpointSlice",
                      "its name or namespace is missing or unexpected");
        return 0;
    }
    const bool is_service = kind == RF_KUBERNETES_SERVICES;
    const json_t *labels = json_object_get(metadata, "labels");
    const char *owner = is_service ? name : rf_kubernetes_text(labels, RF_KUBERNETES_SERVICE_LABEL);
    struct rf_endpoint_slice head = {
        .kind = kind, .group = "", .service = owner != nullptr ? owner : ""};
    struct draft draft = {.context = context, .head = &head};
    snprintf(draft.key, sizeof(draft.key), is_service ? RF_KUBERNETES_SERVICE_KEY : "%s/%s", found,
             name);
    head.key = draft.key;

    RF_AUTO_FREE char *own = is_service ? json_dumps(labels, JSON_COMPACT) : nullptr;
    json_auto_t *inherited =
        service != nullptr ? json_loads(service->labels, JSON_ALLOW_NUL, nullptr) : nullptr;
    head.labels = own;
    if (kind != RF_KUBERNETES_CUSTOM_SLICES || service != nullptr) {
        read_head(&draft, object, service != nullptr ? inherited : labels, found);
    }
    const bool lacks_memory = is_service ? own == nullptr && json_is_object(labels)
                                         : service != nullptr && inherited == nullptr;
    return lacks_memory ? rf_error_set(err, -ENOMEM, "out of memory")
                        : allocate(&draft, ret_slice, err);
}

void rf_endpoint_slice_free(struct rf_kubernetes_context *context, struct rf_endpoint_slice *slice)
{
    if (slice != nullptr) {
        context->size -= slice->size;
        free(slice);
    }
}
