/* SPDX-License-Identifier: MIT */
#include "core/placement/hashes.h"

/* The replacement for MD5_Init, EVP, allocates, takes locks, and rejects MD5 in FIPS mode. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/md5.h>

#include "core/encoding/bytes.h"
#include "core/encoding/crc32.h"

static uint32_t byte_at(const void *key, size_t at)
{
    return ((const uint8_t *)key)[at];
}

static uint32_t signed_byte_at(const void *key, size_t at)
{
    return (byte_at(key, at) ^ 0x80) - 0x80;
}

/* A little-endian word, zero-padded past the end of the key. */
static uint32_t word_at(const void *key, size_t size, size_t at)
{
    uint32_t word = 0;
    for (size_t i = 0; i < 4 && at + i < size; i++) {
        word |= byte_at(key, at + i) << (8 * i);
    }
    return word;
}

static uint32_t rotate(uint32_t value, unsigned bits)
{
    return value << (bits & 31) | value >> (-bits & 31);
}

void rf_md5(const void *data, size_t size, uint32_t ret_words[4])
{
    uint8_t digest[MD5_DIGEST_LENGTH];
    MD5_CTX context;
    (void)MD5_Init(&context); /* these three cannot fail */
    (void)MD5_Update(&context, data, size);
    (void)MD5_Final(digest, &context);
    for (size_t i = 0; i < 4; i++) {
        ret_words[i] = rf_load_le32(digest + 4 * i);
    }
}

uint32_t rf_hash_md5(const void *key, size_t size)
{
    uint32_t words[4];
    rf_md5(key, size, words);
    return words[0];
}

uint32_t rf_hash_one_at_a_time(const void *key, size_t size)
{
    uint32_t hash = 0;
    for (size_t i = 0; i < size; i++) {
        hash = (hash + signed_byte_at(key, i)) * 1025;
        hash ^= hash >> 6;
    }
    hash *= 9;
    return (hash ^ hash >> 11) * 32769;
}

static uint32_t fnv1(uint32_t hash, uint32_t prime, const void *key, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        hash = (hash * prime) ^ signed_byte_at(key, i);
    }
    return hash;
}

static uint32_t fnv1a(uint32_t hash, uint32_t prime, const void *key, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        hash = (hash ^ signed_byte_at(key, i)) * prime;
    }
    return hash;
}

uint32_t rf_hash_fnv1_32(const void *key, size_t size)
{
    return fnv1(0x811c9dc5, 0x1000193, key, size);
}

uint32_t rf_hash_fnv1a_32(const void *key, size_t size)
{
    return fnv1a(0x811c9dc5, 0x1000193, key, size);
}

/* The lower half of the hash depends only on the lower halves of the two constants. */
uint32_t rf_hash_fnv1_64(const void *key, size_t size)
{
    return fnv1(0x84222325, 0x1b3, key, size);
}

uint32_t rf_hash_fnv1a_64(const void *key, size_t size)
{
    return fnv1a(0x84222325, 0x1b3, key, size);
}

uint32_t rf_hash_crc16(const void *key, size_t size)
{
    uint32_t crc = 0;
    for (size_t i = 0; i < size; i++) { /* divides by x^16 + x^12 + x^5 + 1, a byte at a time */
        uint32_t quotient = (crc >> 8 ^ byte_at(key, i)) & 0xff;
        quotient ^= quotient >> 4;
        crc = crc << 8 ^ ((quotient << 12 ^ quotient << 5 ^ quotient) & 0xffff);
    }
    return crc;
}

uint32_t rf_hash_crc32(const void *key, size_t size)
{
    return rf_crc32(key, size) >> 16 & 0x7fff;
}

uint32_t rf_hash_murmur(const void *key, size_t size)
{
    const uint32_t factor = 0x5bd1e995;
    uint32_t hash = (uint32_t)(size * 0xdeadbeef ^ size);
    size_t at = 0;
    for (; size - at >= 4; at += 4) {
        uint32_t word = word_at(key, size, at) * factor;
        hash = hash * factor ^ (word ^ word >> 24) * factor;
    }
    if (at < size) {
        hash = (hash ^ word_at(key, size, at)) * factor;
    }
    hash = (hash ^ hash >> 13) * factor;
    return hash ^ hash >> 15;
}

static uint32_t hsieh_step(uint32_t hash, unsigned left, uint32_t input, unsigned right)
{
    hash ^= hash << left ^ input;
    return hash + (hash >> right);
}

uint32_t rf_hash_hsieh(const void *key, size_t size)
{
    uint32_t hash = 0;
    for (size_t at = 0; at < size; at += 4) {
        uint32_t word = word_at(key, size, at);
        hash += word & 0xffff;
        if (size - at == 1) {
            hash = hsieh_step(hash, 10, 0, 1);
        } else if (size - at == 2) {
            hash = hsieh_step(hash, 11, 0, 17);
        } else if (size - at == 3) {
            hash = hsieh_step(hash, 16, signed_byte_at(key, at + 2) << 18, 11);
        } else {
            hash = hsieh_step(hash, 16, word >> 16 << 11, 11);
        }
    }
    hash = hsieh_step(hash, 3, 0, 5);
    hash = hsieh_step(hash, 4, 0, 17);
    return hsieh_step(hash, 25, 0, 6);
}

static void jenkins_mix(uint32_t state[3])
{
    static const uint8_t turns[] = {4, 6, 8, 16, 19, 4};
    for (size_t i = 0; i < sizeof(turns); i++) {
        uint32_t *before = &state[(i + 2) % 3];
        state[i % 3] = (state[i % 3] - *before) ^ rotate(*before, turns[i]);
        *before += state[(i + 1) % 3];
    }
}

static void jenkins_finish(uint32_t state[3])
{
    static const uint8_t turns[] = {14, 11, 25, 16, 4, 14, 24};
    for (size_t i = 0; i < sizeof(turns); i++) {
        uint32_t before = state[(i + 1) % 3];
        state[(i + 2) % 3] = (state[(i + 2) % 3] ^ before) - rotate(before, turns[i]);
    }
}

uint32_t rf_hash_jenkins(const void *key, size_t size)
{
    const uint32_t start = 0xdeadbeef + (uint32_t)size + 13;
    uint32_t state[3] = {start, start, start};
    for (size_t at = 0; at < size; at += 12) {
        for (size_t i = 0; i < 3; i++) {
            state[i] += word_at(key, size, at + 4 * i);
        }
        if (size - at > 12) {
            jenkins_mix(state);
        } else {
            jenkins_finish(state);
        }
    }
    return state[2];
}

static uint32_t polynomial(uint32_t hash, uint32_t factor, const void *key, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        hash = hash * factor + byte_at(key, i);
    }
    return hash;
}

uint32_t rf_hash_sdbm(const void *key, size_t size)
{
    return polynomial(0, 65599, key, size);
}

uint32_t rf_hash_djb2(const void *key, size_t size)
{
    return polynomial(5381, 33, key, size);
}

uint32_t rf_hash_wt6(const void *key, size_t size)
{
    uint32_t left = 0xa53c965a;
    uint32_t right = 0x5ca6953a;
    uint32_t turns = 18 << 11 | 6; /* two counts of five bits */
    for (size_t i = 0; i < size; i++) {
        uint32_t next_left = rotate(~(right + byte_at(key, i)), turns);
        right = rotate(~(left ^ byte_at(key, i)), turns >> 11);
        left = next_left;
        turns = left >> 16 ^ right;
    }
    return left ^ right;
}

uint32_t rf_hash_avalanche(uint32_t value)
{
    value = value * 4097 + 0x7ed55d16;
    value ^= value >> 19 ^ 0xc761c23c;
    value = value * 33 + 0x165667b1;
    value = (value + 0xd3a2646c) ^ value << 9;
    value = value * 9 + 0xfd7046c5;
    value ^= value >> 16 ^ 0xb55a4f09;
    return value * 3221225473U;
}
