/* SPDX-License-Identifier: MIT
 *
 * hashes.h - the functions by which other programs hash keys, with those programs' oddities.
 *
 * They exist to give the same answers; do not use them for anything new. twemproxy and
 * libmemcached read some bytes as `char`. We answer as they do on x86, where `char` is signed.
 * Threads: any. None allocates or blocks.
 */
#ifndef RF_CORE_VALUE_HASHES_H
#define RF_CORE_VALUE_HASHES_H

#include <stddef.h>
#include <stdint.h>

/* The digest as four little-endian words. */
void rf_md5(const void *data, size_t size, uint32_t ret_words[4]);

/* twemproxy's, by the names of its setting `hash`. Its crc32a is rf_crc32. */
uint32_t rf_hash_md5(const void *key, size_t size);
uint32_t rf_hash_one_at_a_time(const void *key, size_t size);
uint32_t rf_hash_fnv1_32(const void *key, size_t size);
uint32_t rf_hash_fnv1a_32(const void *key, size_t size);
uint32_t rf_hash_fnv1_64(const void *key, size_t size);  /* the lower half */
uint32_t rf_hash_fnv1a_64(const void *key, size_t size); /* the lower half */
uint32_t rf_hash_crc16(const void *key, size_t size);    /* XMODEM, but never cut to 16 bits */
uint32_t rf_hash_crc32(const void *key, size_t size);    /* bits 16 to 30 of the crc */
uint32_t rf_hash_murmur(const void *key, size_t size);   /* MurmurHash2, seeded by the size */
uint32_t rf_hash_hsieh(const void *key, size_t size);    /* SuperFastHash, started at 0 */
uint32_t rf_hash_jenkins(const void *key, size_t size);  /* lookup3 with the seed 13 */

/* HAProxy's, by the names in its setting `hash-type`. Its crc32 is rf_crc32. */
uint32_t rf_hash_sdbm(const void *key, size_t size);
uint32_t rf_hash_djb2(const void *key, size_t size);
uint32_t rf_hash_wt6(const void *key, size_t size);
uint32_t rf_hash_avalanche(uint32_t value); /* Bob Jenkins's integer hash, times a prime */

#endif
