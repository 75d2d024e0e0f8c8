/* SPDX-License-Identifier: MIT
 *
 * grow.h - a dynamic array that doubles its capacity.
 */
#pragma once

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/*
 * Ensures capacity for one more item. `items` is the array's pointer variable, initially NULL, and
 * `capacity` is its size_t capacity variable. Returns false and changes nothing if out of memory.
 */
#define RF_GROW(items, count, capacity) rf_grow(&(items), (count), &(capacity), sizeof((items)[0]))

static inline bool rf_grow(void *items, size_t count, size_t *capacity, size_t item_size)
{
    if (count < *capacity) {
        return true;
    }
    size_t larger = *capacity == 0 ? 16 : 2 * *capacity;
    void *old;
    memcpy(&old, items, sizeof(old)); /* `items` may point to any pointer type */
    void *moved = realloc(old, larger * item_size);
    if (moved == nullptr) {
        return false;
    }
    memcpy(items, &moved, sizeof(moved));
    *capacity = larger;
    return true;
}
