/* SPDX-License-Identifier: MIT */
#include "net/api/dns/names.h"

#include <arpa/inet.h>
#include <string.h>

#include "core/base/search.h"
#include "core/encoding/bytes.h"
#include "core/encoding/digits.h"
#include "net/base/writer.h"
#include "net/service/authorize.h"

#define BY_IP "by-ip"

constexpr int LABELS_MAX = 4; /* KEY._GROUP._tcp.regfast */

static char to_lower(char c)
{
    return (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
}

/* Resolvers refuse names with other bytes before they send a query. */
static bool is_label_byte(char c)
{
    c = to_lower(c);
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
}

/* `label` begins with its size. False if it has a byte that none of our names has. */
static bool read_label(const uint8_t *label, char text[RF_DNS_LABEL_SIZE_MAX + 1])
{
    for (size_t i = 0; i < label[0]; i++) {
        text[i] = to_lower((char)label[1 + i]);
        if (!is_label_byte(text[i])) {
            return false;
        }
    }
    text[label[0]] = '\0';
    return true;
}

static bool parse_ip(const char *text, struct rf_address *address)
{
    address->ip_size = inet_pton(AF_INET, text, address->ip) == 1    ? 4
                       : inet_pton(AF_INET6, text, address->ip) == 1 ? 16
                                                                     : 0;
    return address->ip_size > 0;
}

static void replace(char *text, char from, char to)
{
    while ((text = strchr(text, from)) != nullptr) {
        *text = to;
    }
}

/* Reads the label that encode_address writes, and changes it. */
static bool parse_address(char *label, struct rf_address *address)
{
    char *port = strrchr(label, '-');
    if (port == nullptr) {
        return false;
    }
    *port = '\0';
    replace(label, '-', '.');
    if (parse_ip(label, address)) {
        return true;
    }
    replace(label, '.', ':');
    return parse_ip(label, address);
}

/* The port is in the name because HAProxy gives an address to only one server of each name. */
static size_t encode_address(const struct rf_address *address, uint8_t out[RF_DNS_NAME_SIZE_MAX])
{
    static const char parent[] = "\5" BY_IP "\7" RF_DNS_ZONE;
    char *label = (char *)out + 1;
    char *end = label;
    if (address->ip_size == 4) {
        for (size_t i = 0; i < address->ip_size; i++) {
            end = rf_decimal(end, address->ip[i]);
            *end++ = '-';
        }
    } else {
        for (size_t i = 0; i < address->ip_size; i += 2) {
            const uint16_t number = rf_load_be16(address->ip + i);
            end = rf_hex(end, number, 1U + (number > 0xf) + (number > 0xff) + (number > 0xfff));
            *end++ = '-';
        }
    }
    end = rf_decimal(end, address->port);
    out[0] = (uint8_t)(end - label); /* at most 45 */
    memcpy(end, parent, sizeof(parent));
    return 1 + (size_t)out[0] + sizeof(parent);
}

/* `labels` begin with the zone's, and are empty after the last one. */
static enum rf_dns_name_kind classify(char labels[LABELS_MAX][RF_DNS_LABEL_SIZE_MAX + 1],
                                      size_t count, struct rf_dns_name *name)
{
    const bool is_service = strcmp(labels[1], "_tcp") == 0 || strcmp(labels[1], "_udp") == 0;
    const bool is_address = strcmp(labels[1], BY_IP) == 0;
    if (count == 1) {
        return RF_DNS_NAME_ZONE;
    }
    if (count == 2 && (is_service || is_address)) {
        return RF_DNS_NAME_NON_TERMINAL;
    }
    if (is_service && labels[2][0] == '_') {
        strcpy(name->group, labels[2] + 1);
        strcpy(name->key, labels[3]);
        return RF_DNS_NAME_SERVICE;
    }
    if (is_service || count == LABELS_MAX) {
        return RF_DNS_NAME_UNKNOWN;
    }
    if (is_address) {
        return parse_address(labels[2], &name->address) ? RF_DNS_NAME_ADDRESS : RF_DNS_NAME_UNKNOWN;
    }
    strcpy(name->group, labels[1]);
    strcpy(name->key, labels[2]);
    return RF_DNS_NAME_GROUP;
}

struct rf_dns_name rf_dns_name_of(const struct rf_dns_query *query)
{
    const uint8_t *starts[RF_DNS_NAME_SIZE_MAX / 2];
    size_t count = 0;
    for (const uint8_t *at = query->data + RF_DNS_HEADER_SIZE; *at != 0; at += 1 + *at) {
        starts[count++] = at;
    }
    char labels[LABELS_MAX][RF_DNS_LABEL_SIZE_MAX + 1] = {};
    size_t good = 0;
    while (good < count && good < LABELS_MAX &&
           read_label(starts[count - 1 - good], labels[good])) {
        good++;
    }
    struct rf_dns_name name = {.kind = RF_DNS_NAME_FOREIGN};
    if (good > 0 && strcmp(labels[0], RF_DNS_ZONE) == 0) {
        name.kind = good == count ? classify(labels, count, &name) : RF_DNS_NAME_UNKNOWN;
    }
    return name;
}

static char to_label_byte(char c)
{
    return (char)(is_label_byte(c) ? to_lower(c) : '-');
}

/* The smallest byte above `c` that becomes `wanted`, or NUL. */
static char next_byte(char c, char wanted)
{
    if (wanted != '-') {
        const char upper = (char)(wanted >= 'a' && wanted <= 'z' ? wanted - 'a' + 'A' : wanted);
        return (char)((uint8_t)c < (uint8_t)upper    ? upper
                      : (uint8_t)c < (uint8_t)wanted ? wanted
                                                     : 0);
    }
    uint8_t next = (uint8_t)(c + 1);
    while (to_label_byte((char)next) != '-') {
        next++;
    }
    return (char)next;
}

/* Only the first `same` bytes of the name at `index` fit `label`. Skips to the next that may. */
static size_t skip(const struct rf_catalog *catalog, size_t index, const char *label, size_t same)
{
    const char *name = rf_catalog_group_at(catalog, index)->name;
    for (size_t at = same + (label[same] != '\0'); at-- > 0;) {
        const char next = next_byte(name[at], label[at]);
        if (next != '\0') {
            char key[RF_DNS_LABEL_SIZE_MAX + 1] = {};
            memcpy(key, name, at);
            key[at] = next;
            size_t low = index + 1;
            RF_LOWER_BOUND(low, catalog->groups_count, i,
                           strcmp(rf_catalog_group_at(catalog, i)->name, key) < 0);
            return low;
        }
    }
    return catalog->groups_count;
}

/* A skip scan over the sorted names, which needs no index of its own. */
size_t rf_dns_find_group(const struct rf_catalog *catalog, const struct rf_tokens *tokens,
                         const char *label, const struct rf_group **ret_group)
{
    const struct rf_group *found =
        rf_authorize_dns(tokens, label) ? rf_catalog_group(catalog, label, strlen(label)) : nullptr;
    if (found != nullptr) {
        *ret_group = found;
        return 1;
    }
    size_t count = 0;
    for (size_t i = 0; i < catalog->groups_count && count < 2;) {
        const struct rf_group *group = rf_catalog_group_at(catalog, i);
        size_t same = 0;
        while (same < group->name_size && to_label_byte(group->name[same]) == label[same]) {
            same++;
        }
        if (label[same] == '\0' && (same == group->name_size || same == RF_DNS_LABEL_SIZE_MAX)) {
            if (rf_authorize_dns(tokens, group->name)) {
                found = group;
                count++;
            }
            i++;
        } else {
            i = skip(catalog, i, label, same);
        }
    }
    if (count == 1) {
        *ret_group = found;
    }
    return count;
}

bool rf_dns_host_parse(const char *addr, struct rf_dns_host *ret_host)
{
    struct rf_host_port *text = &ret_host->text;
    const bool has_port = rf_host_port_parse(addr, 0, text, nullptr) == 0;
    if (!has_port && rf_host_port_parse(addr, 1, text, nullptr) < 0) {
        return false;
    }
    ret_host->address = (struct rf_address){.port = has_port ? text->port : 0};
    if (!parse_ip(text->host, &ret_host->address)) {
        return rf_host_is_name(text->host);
    }
    ret_host->address = rf_address_unmapped(&ret_host->address);
    return !rf_address_is_wildcard(&ret_host->address);
}

size_t rf_dns_host_encode(const struct rf_dns_host *host, uint8_t out[RF_DNS_NAME_SIZE_MAX])
{
    if (host->address.ip_size > 0) {
        return encode_address(&host->address, out);
    }
    const char *text = host->text.host;
    size_t size = 0;
    while (*text != '\0') {
        out[size++] = (uint8_t)strcspn(text, ".");
        while (*text != '\0' && *text != '.') {
            out[size++] = (uint8_t)to_lower(*text++);
        }
        text += *text == '.';
    }
    out[size] = 0;
    return size + 1;
}
