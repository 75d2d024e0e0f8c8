/* SPDX-License-Identifier: MIT
 *
 * placement.c - positions of keys and of members' points. This is the only part of a ring that
 * other implementations must reproduce exactly; see docs/reference/placements.md.
 *
 * A position has 64 bits, and the first point at or after a key owns it. The Go registry uses the
 * greatest point not above the key instead, which is equivalent after complementing each CRC. The
 * complement goes in the upper half of the position, so that 32-bit values spread over all lines.
 */
#include "core/placement/placement.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/encoding/crc32.h"
#include "core/encoding/digits.h"
#include "core/placement/hashes.h"
#include "core/placement/v2.h"
#include "core/value/member.h"

#define DIGITS "0123456789"
#define CRC_X32 0xedb88320U /* x^32 modulo the polynomial of crc32 */

static void points_v2(const char *id, uint32_t first, size_t count, uint64_t *ret_points)
{
    const uint64_t seed = XXH3_64bits(id, strlen(id));
    for (size_t i = 0; i < count; i++) {
        ret_points[i] = rf_v2_point(seed, first + (uint32_t)i);
    }
}

/* A position is the complement of the crc. */
static uint64_t point_crc32(const char *id, size_t id_size, uint32_t number)
{
    char digits[RF_DECIMAL_SIZE];
    const uint32_t crc = rf_crc32(digits, (size_t)(rf_decimal(digits, number) - digits));
    return (uint64_t)~rf_crc32_append(crc, id, id_size) << 32;
}

/*
 * A CRC is linear: changing the last digit flips the same bits regardless of the preceding digits.
 * One CRC therefore gives ten points.
 */
static void points_crc32(const char *id, uint32_t first, size_t count, uint64_t *ret_points)
{
    const size_t id_size = strlen(id);
    uint64_t by_digit[10] = {};
    for (uint32_t i = 0; i < 10 && i < count; i++) {
        const uint32_t digit = (first + i) % 10;
        by_digit[digit] = point_crc32(id, id_size, digit);
    }
    for (uint32_t i = 0; i < count;) {
        uint32_t digit = (first + i) % 10;
        const uint64_t tens = point_crc32(id, id_size, first + i) ^ by_digit[digit];
        while (digit < 10 && i < count) {
            ret_points[i++] = tens ^ by_digit[digit++];
        }
    }
}

/* The crc of HOST, a zero byte and PORT. */
static uint32_t nginx_start(const char *text)
{
    const bool is_socket = strncasecmp(text, "unix:", 5) == 0;
    const char *host = is_socket ? text + 5 : text;
    const char *colon = is_socket ? nullptr : strrchr(host, ':');
    if (colon == nullptr || colon[1 + strspn(colon + 1, DIGITS)] != '\0') {
        return rf_crc32(host, strlen(host) + 1);
    }
    uint32_t crc = rf_crc32(host, (size_t)(colon - host));
    crc = rf_crc32_append(crc, "", 1);
    return rf_crc32_append(crc, colon + 1, strlen(colon + 1));
}

static uint32_t nginx_next(uint32_t start, uint32_t point)
{
    const uint32_t bytes = htole32(point);
    return rf_crc32_append(start, &bytes, sizeof(bytes));
}

/* Multiplies two polynomials modulo the CRC polynomial. The highest bit is the constant term. */
static uint32_t crc_multiply(uint32_t a, uint32_t b)
{
    uint32_t product = 0;
    for (; a != 0; a <<= 1) {
        product ^= (a >> 31) * b;
        b = b >> 1 ^ (b & 1) * CRC_X32;
    }
    return product;
}

/*
 * The point after `steps_count` steps from 0. A step is the affine map point * factor + term, so
 * steps compose by repeated squaring. Otherwise reading points in batches would take quadratic
 * time.
 */
static uint32_t nginx_skip(uint32_t start, uint32_t steps_count)
{
    uint32_t point = 0;
    uint32_t factor = CRC_X32;
    uint32_t term = nginx_next(start, 0);
    for (; steps_count > 0; steps_count /= 2) {
        if (steps_count % 2 == 1) {
            point = crc_multiply(point, factor) ^ term;
        }
        term ^= crc_multiply(term, factor);
        factor = crc_multiply(factor, factor);
    }
    return point;
}

static void points_nginx(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    const uint32_t start = nginx_start(text);
    uint32_t point = nginx_skip(start, first);
    for (size_t i = 0; i < count; i++) {
        point = nginx_next(start, point);
        ret_points[i] = (uint64_t)point << 32;
    }
}

/* `start` is NULL if HAProxy could not have this hash key. */
static void points_from(const uint32_t *start, const char *text, uint32_t first, size_t count,
                        uint64_t *ret_points)
{
    if (start == nullptr) {
        /* Do not derive a server id from the string: only 20 bits count, so ids would collide. */
        const uint64_t seed = XXH3_64bits(text, strlen(text));
        for (size_t i = 0; i < count; i++) {
            const uint64_t input[2] = {htole64(seed), htole64(first + i)};
            ret_points[i] = XXH3_64bits(input, sizeof(input)) >> 32 << 32;
        }
        return;
    }
    for (size_t i = 0; i < count; i++) {
        ret_points[i] = (uint64_t)rf_hash_avalanche(*start + first + (uint32_t)i) << 32;
    }
}

static bool is_server_id(const char *text)
{
    const size_t digits_count = strspn(text, DIGITS);
    return digits_count > 0 && digits_count <= 10 && text[digits_count] == '\0';
}

static void points_haproxy(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    const uint32_t start = (uint32_t)strtoull(text, nullptr, 10) * 4096;
    points_from(is_server_id(text) ? &start : nullptr, text, first, count, ret_points);
}

static void points_haproxy_3_0(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    const uint32_t start = rf_hash_avalanche((uint32_t)strtoull(text, nullptr, 10));
    points_from(is_server_id(text) ? &start : nullptr, text, first, count, ret_points);
}

/* HAProxy reads an IPv4 address in the CPU's byte order. This is the little-endian result. */
static bool hash_address(const char *text, bool with_port, uint32_t *ret_hash)
{
    struct rf_host_port parsed;
    if (rf_host_port_parse(text, with_port ? 0 : 1, &parsed, nullptr) < 0) {
        return false;
    }
    const uint32_t seed = with_port ? rf_hash_avalanche(parsed.port) : 0;
    uint32_t words[4];
    const size_t size = rf_ip_parse(parsed.host, strlen(parsed.host), words);
    if (size > 0) {
        *ret_hash =
            size == 4 ? rf_hash_avalanche(seed + le32toh(words[0])) : XXH32(words, size, seed);
    }
    return size > 0;
}

static void points_haproxy_addr(const char *text, uint32_t first, size_t count,
                                uint64_t *ret_points)
{
    uint32_t start;
    points_from(hash_address(text, false, &start) ? &start : nullptr, text, first, count,
                ret_points);
}

static void points_haproxy_addr_port(const char *text, uint32_t first, size_t count,
                                     uint64_t *ret_points)
{
    uint32_t start;
    points_from(hash_address(text, true, &start) ? &start : nullptr, text, first, count,
                ret_points);
}

/* A member's hash key and a separator, followed by space for a point number. */
struct label {
    char text[RF_NAME_SIZE_MAX + sizeof(":0-4294967295")];
    size_t stem_size;
};

static void label_init(struct label *label, const char *text, size_t size, const char *separator)
{
    char *end = mempcpy(label->text, text, MIN(size, RF_NAME_SIZE_MAX));
    label->stem_size = (size_t)(stpcpy(end, separator) - label->text);
}

/* memcached clients omit the default port, and give Unix sockets port 0. */
static void label_init_memcached(struct label *label, const char *text)
{
    const char *port = strrchr(text, ':');
    bool is_default = port != nullptr && strcmp(port, ":11211") == 0;
    label_init(label, text, is_default ? (size_t)(port - text) : strlen(text),
               port == nullptr && text[0] == '/' ? ":0-" : "-");
}

/* Appends the number, and returns the label's total size. */
static size_t label_number(struct label *label, size_t number)
{
    return (size_t)(rf_decimal(label->text + label->stem_size, (uint32_t)number) - label->text);
}

static void points_ketama(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    struct label label;
    label_init_memcached(&label, text);
    uint32_t words[4];
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || (first + i) % 4 == 0) {
            rf_md5(label.text, label_number(&label, (first + i) / 4), words);
        }
        ret_points[i] = (uint64_t)words[(first + i) % 4] << 32;
    }
}

/* A point's position is its label hashed as a key. */
static void hash_labels(enum rf_placement placement, struct label *label, uint32_t first,
                        size_t count, uint64_t *ret_points)
{
    for (size_t i = 0; i < count; i++) {
        ret_points[i] = rf_placement_hash(placement, label->text, label_number(label, first + i));
    }
}

static void points_ring_hash(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    struct label label;
    label_init(&label, text, strlen(text), "_");
    hash_labels(RF_PLACEMENT_RING_HASH, &label, first, count, ret_points);
}

static void points_ketama_plain(const char *text, uint32_t first, size_t count,
                                uint64_t *ret_points)
{
    struct label label;
    label_init_memcached(&label, text);
    hash_labels(RF_PLACEMENT_KETAMA_PLAIN, &label, first, count, ret_points);
}

/* In uhashring a point does not own a key at its exact position, so subtract one. */
static void points_uhashring(const char *text, uint32_t first, size_t count, uint64_t *ret_points)
{
    struct label label;
    label_init(&label, text, strlen(text), "-");
    hash_labels(RF_PLACEMENT_UHASHRING, &label, first, count, ret_points);
    for (size_t i = 0; i < count; i++) {
        ret_points[i]--;
    }
}

static uint64_t key_v2(const void *key, size_t size)
{
    return XXH3_64bits(key, size);
}

static uint64_t key_crc32(const void *key, size_t size)
{
    return (uint64_t)~rf_crc32(key, size) << 32;
}

static uint64_t key_nginx(const void *key, size_t size)
{
    return (uint64_t)rf_crc32(key, size) << 32;
}

/* twemproxy does not hash the empty key, and memcached does not allow it. */
static uint64_t key_ketama(const void *key, size_t size)
{
    return size == 0 ? 0 : (uint64_t)rf_hash_md5(key, size) << 32;
}

static uint64_t key_ring_hash(const void *key, size_t size)
{
    return XXH64(key != nullptr ? key : "", size, 0);
}

static uint64_t key_haproxy(const void *key, size_t size)
{
    return (uint64_t)rf_hash_avalanche(rf_hash_sdbm(key, size)) << 32;
}

static uint64_t key_ketama_plain(const void *key, size_t size)
{
    return (uint64_t)rf_hash_one_at_a_time(key, size) << 32;
}

static uint64_t key_uhashring(const void *key, size_t size)
{
    uint32_t words[4];
    rf_md5(key, size, words);
    return __builtin_bswap64((uint64_t)words[1] << 32 | words[0]);
}

static const struct {
    const char *name;
    unsigned bits;
    uint64_t (*key)(const void *key, size_t size);
    void (*points)(const char *text, uint32_t first, size_t count, uint64_t *ret_points);
} placements[RF_PLACEMENTS_COUNT] = {
    [RF_PLACEMENT_V2] = {"v2", 64, key_v2, points_v2},
    [RF_PLACEMENT_CRC32] = {"crc32", 32, key_crc32, points_crc32},
    [RF_PLACEMENT_NGINX] = {"nginx", 32, key_nginx, points_nginx},
    [RF_PLACEMENT_KETAMA] = {"ketama", 32, key_ketama, points_ketama},
    [RF_PLACEMENT_RING_HASH] = {"ring_hash", 64, key_ring_hash, points_ring_hash},
    [RF_PLACEMENT_HAPROXY] = {"haproxy", 32, key_haproxy, points_haproxy},
    [RF_PLACEMENT_KETAMA_PLAIN] = {"ketama_plain", 32, key_ketama_plain, points_ketama_plain},
    [RF_PLACEMENT_UHASHRING] = {"uhashring", 64, key_uhashring, points_uhashring},
    [RF_PLACEMENT_HAPROXY_3_0] = {"haproxy_3.0", 32, key_haproxy, points_haproxy_3_0},
    [RF_PLACEMENT_HAPROXY_ADDR] = {"haproxy_addr", 32, key_haproxy, points_haproxy_addr},
    [RF_PLACEMENT_HAPROXY_ADDR_PORT] = {"haproxy_addr_port", 32, key_haproxy,
                                        points_haproxy_addr_port},
};

const char *rf_placement_name(enum rf_placement placement)
{
    return placements[placement].name;
}

int rf_placement_parse(const char *name, enum rf_placement *ret_placement, struct rf_error *err)
{
    for (size_t i = 0; i < RF_PLACEMENTS_COUNT; i++) {
        if (strcmp(name, placements[i].name) == 0) {
            *ret_placement = (enum rf_placement)i;
            return 0;
        }
    }
    if (strcmp(name, RF_V2_EXCEPTIONS_NAME) == 0) {
        return rf_error_set(err, -EINVAL,
                            "placement '" RF_V2_EXCEPTIONS_NAME "' cannot be chosen: use v2, which "
                            "has that name while its group has pins or disabled points");
    }
    return rf_error_set(err, -EINVAL,
                        "placement %s: allowed are v2, crc32, nginx, ketama, ring_hash, haproxy, "
                        "ketama_plain, uhashring, haproxy_3.0, haproxy_addr, haproxy_addr_port",
                        RF_QUOTED(name));
}

unsigned rf_placement_bits(enum rf_placement placement)
{
    return placements[placement].bits;
}

void rf_placement_format(enum rf_placement placement, uint64_t position,
                         char ret_text[RF_POSITION_TEXT_SIZE])
{
    const unsigned bits = rf_placement_bits(placement);
    const uint64_t value = placement == RF_PLACEMENT_CRC32 ? ~position : position;
    snprintf(ret_text, RF_POSITION_TEXT_SIZE, "%0*" PRIx64, (int)bits / 4, value >> (64 - bits));
}

void rf_placement_points(enum rf_placement placement, const char *text, uint32_t first,
                         size_t count, uint64_t *ret_points)
{
    placements[placement].points(text, first, count, ret_points);
}

uint64_t rf_placement_hash(enum rf_placement placement, const void *key, size_t key_size)
{
    return placements[placement].key(key, key_size);
}
