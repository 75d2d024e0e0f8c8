/* SPDX-License-Identifier: MIT
 *
 * hashes.h - the key hash functions of other programs, including their deviations.
 *
 * They exist for compatibility only. twemproxy and libmemcached read some bytes as `char`; these
 * functions match their behavior on x86, where `char` is signed.
 * Threads: any. No function allocates or blocks.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The digest as four little-endian words. */
void rf_md5(const void *data, size_t size, uint32_t ret_words[4]);

/* twemproxy's functions, named as in its `hash` setting. Its crc32a is rf_crc32. */
uint32_t rf_hash_md5(const void *key, size_t size);
uint32_t rf_hash_one_at_a_time(const void *key, size_t size);
uint32_t rf_hash_fnv1_32(const void *key, size_t size);
uint32_t rf_hash_fnv1a_32(const void *key, size_t size);
uint32_t rf_hash_fnv1_64(const void *key, size_t size);  /* the lower half */
uint32_t rf_hash_fnv1a_64(const void *key, size_t size); /* the lower half */
uint32_t rf_hash_crc16(const void *key, size_t size);    /* XMODEM, but not truncated to 16 bits */
uint32_t rf_hash_crc32(const void *key, size_t size);    /* bits 16 to 30 of the crc */
uint32_t rf_hash_murmur(const void *key, size_t size);   /* MurmurHash2, seeded by the size */
uint32_t rf_hash_hsieh(const void *key, size_t size);    /* SuperFastHash, started at 0 */
uint32_t rf_hash_jenkins(const void *key, size_t size);  /* lookup3 with the seed 13 */

/* HAProxy's functions, named as in its `hash-type` setting. Its crc32 is rf_crc32. */
uint32_t rf_hash_sdbm(const void *key, size_t size);
uint32_t rf_hash_djb2(const void *key, size_t size);
uint32_t rf_hash_wt6(const void *key, size_t size);
uint32_t rf_hash_avalanche(uint32_t value); /* Bob Jenkins's integer hash, times a prime */
