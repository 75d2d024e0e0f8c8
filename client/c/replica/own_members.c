/* SPDX-License-Identifier: MIT */
#include "client/c/replica/own_members.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "client/c/regfast.h"
#include "core/base/scope.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* no other lock is taken under it */
static struct rf_list members;
static _Atomic(uint64_t) changes_count; /* written under the lock */
static bool has_fork_handler;

/* The list is discarded, so the parent need not hold the lock during the fork. */
static void after_fork_in_child(void)
{
    lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    members = (struct rf_list){};
    changes_count++;
}

static void add_fork_handler(void)
{
    has_fork_handler = pthread_atfork(nullptr, nullptr, after_fork_in_child) == 0;
}

static void copy_name(char name[RF_NAME_SIZE_MAX + 1], const char *text)
{
    snprintf(name, RF_NAME_SIZE_MAX + 1, "%s", text != nullptr ? text : "");
}

int rf_own_member_add(struct rf_own_member *member, const char *group, const char *id,
                      const char *addr)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_fork_handler);
    if (!has_fork_handler) {
        return -ENOMEM;
    }
    copy_name(member->group, group);
    copy_name(member->id, id);
    copy_name(member->addr, addr);
    member->is_listed = true;
    RF_LOCK(&lock);
    rf_list_append(&members, &member->link);
    changes_count++;
    return 0;
}

void rf_own_member_set_addr(struct rf_own_member *member, const char *addr)
{
    RF_LOCK(&lock);
    copy_name(member->addr, addr);
    changes_count++;
}

void rf_own_member_remove(struct rf_own_member *member)
{
    if (member->is_listed) {
        RF_LOCK(&lock);
        rf_list_remove(&members, &member->link);
        changes_count++;
    }
}

int regfast_is_replaced(const char *group, const char *id, const char *addr)
{
    if (group == nullptr || id == nullptr || addr == nullptr) {
        return -EINVAL;
    }
    if (changes_count == 0) {
        return 0; /* the fork handler does not protect the lock yet */
    }
    bool has_id = false;
    bool has_addr = false;
    pthread_mutex_lock(&lock);
    RF_LIST_EACH(member, &members, struct rf_own_member, link) {
        if (strcmp(member->id, id) == 0 && strcmp(member->group, group) == 0) {
            has_id = true;
            has_addr |= strcmp(member->addr, addr) == 0;
        }
    }
    pthread_mutex_unlock(&lock);
    return has_id && !has_addr;
}

bool rf_is_replaced_cached(struct rf_replaced_cache *cache, const char *group, const char *id,
                           const char *addr)
{
    const uint64_t count = changes_count; /* first, so that a later change outdates the answer */
    if (count != cache->changes_count || strcmp(cache->id, id) != 0 ||
        strcmp(cache->addr, addr) != 0) {
        cache->changes_count = count;
        cache->is_replaced = regfast_is_replaced(group, id, addr) == 1;
        copy_name(cache->id, id);
        copy_name(cache->addr, addr);
    }
    return cache->is_replaced;
}
