/* SPDX-License-Identifier: MIT
 *
 * keys.c - applies keyring operations to the local keyring, one at a time.
 *
 * Each change is made in a copy of the keyring. If there is a keyring file, the copy replaces the
 * keyring only after it has been written. A change reported as successful therefore survives a
 * restart, and a failed one has no effect.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "gossip/disk/keyring_file.h"
#include "gossip/node/node.h"

constexpr int RELOAD_TIMEOUT_MS = 5000; /* the program's signal handling waits meanwhile */

static const char *op_name(const struct rf_key_job *job)
{
    static const char *const names[] = {
        [RF_KEY_LIST] = "list",
        [RF_KEY_INSTALL] = "install",
        [RF_KEY_USE] = "use",
        [RF_KEY_REMOVE] = "remove",
    };
    return job->reload != nullptr ? "reload" : names[job->op];
}

static void log_done(struct rf_gossip *gossip, const struct rf_key_job *job, int code,
                     const struct rf_error *err)
{
    if (code < 0) {
        rf_driver_log(gossip, RF_TOPIC_KEYS, RF_LOG_WARN,
                      "keys_failed operation=%s by=%s error=\"%s\"", op_name(job),
                      job->requested_by, err->text);
    } else {
        rf_driver_log(gossip, RF_TOPIC_KEYS, RF_LOG_INFO,
                      "keys_changed operation=%s by=%s keys=%zu written=%s", op_name(job),
                      job->requested_by, rf_keyring_count(gossip->keyring),
                      gossip->keyring_thread != nullptr ? "yes" : "no");
    }
}

static void list(struct rf_gossip *gossip, uint64_t now_ns, uint64_t request_id,
                 enum rf_key_store store)
{
    struct rf_slice keys[RF_KEYS_MAX];
    size_t count = rf_keyring_count(gossip->keyring);
    for (size_t i = 0; i < count; i++) {
        keys[i] = rf_keyring_key(gossip->keyring, i);
    }
    const struct rf_serf_key_result result = {
        .is_done = true, .message = rf_key_store_names[store], .keys = keys, .keys_count = count};
    if (gossip->is_open) {
        rf_serf_key_done(gossip->serf, now_ns, request_id, &result);
    }
}

/* RF_KEY_STORE_FILE may still turn out to be read-only. */
static enum rf_key_store store_of(const struct rf_gossip *gossip)
{
    if (gossip->encryption != RF_ENCRYPTION_REQUIRE) {
        return RF_KEY_STORE_PLAINTEXT;
    }
    if (gossip->keyring_thread == nullptr) {
        return RF_KEY_STORE_MEMORY;
    }
    return gossip->locks_keys ? RF_KEY_STORE_LOCKED : RF_KEY_STORE_FILE;
}

static void set_verify(struct rf_keyring *keyring, enum rf_encryption encryption)
{
    rf_keyring_set_verify(keyring, encryption == RF_ENCRYPTION_REQUIRE,
                          encryption != RF_ENCRYPTION_ACCEPT);
}

void rf_driver_keys_configure(struct rf_gossip *gossip)
{
    gossip->encryption = atomic_load(&gossip->encryption_wanted);
    pthread_mutex_lock(&gossip->shared_mutex);
    set_verify(gossip->keyring, gossip->encryption);
    gossip->keyring_generation++;
    pthread_mutex_unlock(&gossip->shared_mutex);
    const char *refusal =
        gossip->locks_keys ? "this node takes keys only from its keyring file" : nullptr;
    rf_serf_refuse_key_queries(gossip->serf, gossip->encryption != RF_ENCRYPTION_REQUIRE
                                                 ? "this node still accepts plaintext gossip"
                                                 : refusal);
}

void rf_gossip_set_encryption(struct rf_gossip *gossip, enum rf_encryption encryption)
{
    atomic_store(&gossip->encryption_wanted, encryption);
    rf_driver_wake(gossip);
}

bool rf_gossip_locks_keys(const struct rf_gossip *gossip)
{
    return gossip->locks_keys;
}

/* Completes the first job. */
static void job_end(struct rf_gossip *gossip, uint64_t now_ns, int code, const struct rf_error *err)
{
    RF_ASSERT(gossip->key_jobs_count > 0 && !gossip->is_keyring_busy);
    const struct rf_key_job job = gossip->key_jobs[0];
    memmove(&gossip->key_jobs[0], &gossip->key_jobs[1],
            --gossip->key_jobs_count * sizeof(gossip->key_jobs[0]));
    gossip->key_jobs[gossip->key_jobs_count] = (struct rf_key_job){}; /* it may hold a key */
    if (job.op == RF_KEY_FINGERPRINTS) {
        list(gossip, now_ns, job.request_id,
             code == 0 ? RF_KEY_STORE_FILE : RF_KEY_STORE_READ_ONLY);
        return;
    }
    log_done(gossip, &job, code, err);
    if (job.reload != nullptr) {
        rf_driver_call_end(job.reload, code, err);
        return;
    }
    if (code < 0) {
        rf_counter_add(&gossip->counters.key_requests_failed, 1);
    }
    if (gossip->is_open) {
        const struct rf_serf_key_result result = {.is_done = code == 0,
                                                  .message = code == 0 ? nullptr : err->text};
        rf_serf_key_done(gossip->serf, now_ns, job.request_id, &result);
    }
}

/* Returns a copy of the keyring with the job applied. */
static int ring_prepare(struct rf_gossip *gossip, const struct rf_key_job *job,
                        struct rf_keyring **ret_next, struct rf_error *err)
{
    struct rf_keyring *next;
    int code = rf_keyring_copy(gossip->keyring, &next, err);
    if (code < 0) {
        return code;
    }
    /* An oversized key is rejected by its length, before its bytes are read. */
    struct rf_slice key = rf_slice(job->key, job->key_size);
    if (job->op == RF_KEY_INSTALL || job->key_size > RF_KEY_SIZE_MAX) {
        code = rf_keyring_add(next, key, err);
    } else if (job->op == RF_KEY_USE) {
        code = rf_keyring_use(next, key, err);
    } else {
        code = rf_keyring_remove(next, key, err);
    }
    if (code < 0) {
        rf_keyring_free(next);
        return code;
    }
    *ret_next = next;
    return 0;
}

static void ring_replace(struct rf_gossip *gossip, struct rf_keyring *next)
{
    RF_ASSERT(gossip->key_jobs_count > 0 && !gossip->is_keyring_busy);
    set_verify(next, gossip->encryption);
    pthread_mutex_lock(&gossip->shared_mutex);
    rf_keyring_swap(gossip->keyring, next);
    gossip->keyring_generation++;
    pthread_mutex_unlock(&gossip->shared_mutex);
    rf_keyring_free(next);
    rf_counter_set(&gossip->counters.keys, rf_keyring_count(gossip->keyring));
}

/* Runs jobs until one has to wait for the disk. */
static void jobs_do(struct rf_gossip *gossip, uint64_t now_ns)
{
    while (gossip->key_jobs_count > 0 && !gossip->is_keyring_busy) {
        const struct rf_key_job *job = &gossip->key_jobs[0];
        if (job->reload != nullptr) {
            gossip->is_keyring_busy = true;
            rf_keyring_thread_load(gossip->keyring_thread);
            return;
        }
        if (job->op == RF_KEY_FINGERPRINTS) {
            gossip->is_keyring_busy = true;
            rf_keyring_thread_check(gossip->keyring_thread);
            return;
        }
        struct rf_error err = {};
        struct rf_keyring *next;
        int code = ring_prepare(gossip, job, &next, &err);
        if (code == 0 && gossip->keyring_thread != nullptr) {
            gossip->is_keyring_busy = true;
            rf_keyring_thread_save(gossip->keyring_thread, next);
            return;
        }
        if (code == 0) {
            ring_replace(gossip, next);
        }
        job_end(gossip, now_ns, code, &err);
    }
}

void rf_driver_key_request(struct rf_gossip *gossip, uint64_t now_ns,
                           const struct rf_output *output)
{
    rf_counter_add(&gossip->counters.key_requests, 1);
    const enum rf_key_store store = store_of(gossip);
    if (output->key_op == RF_KEY_LIST ||
        (output->key_op == RF_KEY_FINGERPRINTS && store != RF_KEY_STORE_FILE)) {
        list(gossip, now_ns, output->request_id, store);
        return;
    }
    /* The state machine limits pending requests, and reloads have their own slots. */
    RF_ASSERT(gossip->key_jobs_count < RF_KEY_JOBS_MAX);
    struct rf_key_job *job = &gossip->key_jobs[gossip->key_jobs_count++];
    *job = (struct rf_key_job){
        .request_id = output->request_id, .op = output->key_op, .key_size = output->bytes_size};
    size_t kept = MIN(output->bytes_size, RF_KEY_SIZE_MAX);
    memcpy(job->key, output->bytes, kept);
    rf_text_quote(output->name, job->requested_by);
    jobs_do(gossip, now_ns);
}

static int reload_begin(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                        struct rf_error *err)
{
    if (gossip->keyring_thread == nullptr) {
        return rf_error_set(err, -ENOENT, "gossip: this node has no keyring file");
    }
    size_t readings = 0;
    for (size_t i = 0; i < gossip->key_jobs_count; i++) {
        readings += gossip->key_jobs[i].reload != nullptr;
    }
    if (readings == RF_KEY_JOBS_MAX - RF_SERF_KEY_REQUESTS_MAX) {
        return rf_error_set(err, RF_ELIMIT,
                            "gossip: %zu reloads of the keyring file are already pending",
                            readings);
    }
    RF_ASSERT(gossip->key_jobs_count < RF_KEY_JOBS_MAX);
    struct rf_key_job *job = &gossip->key_jobs[gossip->key_jobs_count++];
    *job = (struct rf_key_job){.reload = argument};
    rf_text_quote(gossip->name, job->requested_by);
    jobs_do(gossip, now_ns);
    return RF_DRIVER_LATER;
}

int rf_gossip_keyring_check(const char *path, struct rf_error *err)
{
    struct rf_keyring *keyring;
    int code = rf_keyring_file_load(path, &keyring, err);
    if (code == 0) {
        rf_keyring_free(keyring);
    }
    return code;
}

/* The copy reads only keys and flags, not the cipher contexts that the gossip thread is using. */
int rf_gossip_keyring_update(struct rf_gossip *gossip, uint64_t *generation,
                             struct rf_keyring **keyring)
{
    struct rf_keyring *copy = nullptr;
    int code = 0;
    pthread_mutex_lock(&gossip->shared_mutex);
    const uint64_t current = gossip->keyring_generation;
    if (current != *generation && rf_keyring_count(gossip->keyring) > 0) {
        code = rf_keyring_copy(gossip->keyring, &copy, nullptr);
    }
    pthread_mutex_unlock(&gossip->shared_mutex);
    if (code == 0 && current != *generation) {
        rf_keyring_free(*keyring);
        *keyring = copy;
        *generation = current;
    }
    return code;
}

int rf_gossip_keys_reload(struct rf_gossip *gossip, struct rf_error *err)
{
    uint8_t nothing = 0; /* the call takes no argument */
    return rf_driver_call_long(gossip, reload_begin, nullptr, &nothing, sizeof(nothing),
                               RELOAD_TIMEOUT_MS, err);
}

void rf_driver_keys_poll(struct rf_gossip *gossip, uint64_t now_ns)
{
    int code;
    struct rf_error err;
    struct rf_keyring *next;
    if (gossip->encryption != atomic_load(&gossip->encryption_wanted)) {
        rf_driver_keys_configure(gossip);
    }
    if (!gossip->is_keyring_busy ||
        !rf_keyring_thread_poll(gossip->keyring_thread, &code, &err, &next)) {
        return;
    }
    gossip->is_keyring_busy = false;
    if (code == 0 && next != nullptr) {
        ring_replace(gossip, next);
    } else {
        rf_keyring_free(next);
    }
    job_end(gossip, now_ns, code, &err);
    jobs_do(gossip, now_ns);
}

/* Cancels all jobs but the first `kept`. */
static void jobs_drop(struct rf_gossip *gossip, size_t kept)
{
    while (gossip->key_jobs_count > kept) {
        const struct rf_key_job *job = &gossip->key_jobs[--gossip->key_jobs_count];
        if (job->reload != nullptr) {
            struct rf_error err;
            int code = rf_error_set(&err, -ESHUTDOWN, "gossip: the node has left");
            rf_driver_call_end(job->reload, code, &err);
        }
    }
}

void rf_driver_keys_close(struct rf_gossip *gossip)
{
    /* A job that is at the disk completes normally. */
    jobs_drop(gossip, gossip->is_keyring_busy ? 1 : 0);
}

void rf_driver_keys_fini(struct rf_gossip *gossip)
{
    rf_keyring_thread_free(gossip->keyring_thread);
    jobs_drop(gossip, 0);
    rf_keyring_free(gossip->keyring);
}
