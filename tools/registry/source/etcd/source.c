/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/etcd/source.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/base/thread.h"
#include "tools/registry/source/etcd/follower.h"
#include "tools/registry/source/etcd/seals.h"
#include "tools/registry/source/mirror.h"

enum {
    STORE_SIZE_MAX = 512 << 20,
    SEAL_CALLS_MAX = 8,
    SEAL_TIMEOUT_MS = 5000,
    SEAL_WARNING_INTERVAL_S = 60,
};

static_assert(RF_ETCD_SOURCE_FDS_MAX >= 2 * RF_ETCD_CALLS_MAX + 16, "calls, streams and files");

struct rf_etcd_source {
    struct rf_etcd_source_config config;
    struct rf_mirror *mirror;
    struct rf_etcd_client *client;
    struct rf_etcd_store *store;
    struct rf_etcd_seals *seals;
    struct rf_etcd_follower follower;
    struct rf_etcd_writer *writer;

    uint64_t sequence;     /* of the mirror's last put */
    uint64_t confirmed_ns; /* as last told to the mirror */
    size_t seal_calls_count;
    uint64_t seal_pause_ns;   /* after a failure, no seal is sent until then */
    uint64_t seal_warning_ns; /* nor is a failure with this code logged */
    int seal_warning_code;

    pthread_t thread;
    bool is_started;
    int stop_fd;
    _Atomic(bool) is_settled;
    _Atomic(uint64_t) moved_ns;
};

static const char *remedy_of(const struct rf_etcd_source *source, int code)
{
    const struct rf_etcd_options *options = source->config.options;
    switch (code) {
    case RF_ETLS:
        return "check -etcd-ca-file, -etcd-cert-file and the names in etcd's certificate";
    case RF_EAUTH:
        return "check -etcd-user and -etcd-password-file";
    case RF_EDENIED:
        return "grant the user readwrite on the keys under -etcd-prefix";
    case -ENOSPC:
        return "see etcdctl alarm list; compact and defragment etcd, and disarm the alarm";
    case RF_ELIMIT:
    case -ENOMEM:
        return "look for large or unused keys under -etcd-prefix";
    default: /* a refused handshake may look like any lost connection */
        return strncmp(options->endpoints[0], "https:", strlen("https:")) == 0
                   ? "check etcdctl endpoint health, and whether etcd expects http or a client "
                     "certificate (-etcd-cert-file)"
                   : "check etcdctl endpoint health, the port in -etcd, and whether etcd expects "
                     "https";
    }
}

/* ---- from the store and the follower ---- */

static void on_changed(void *context, const struct rf_etcd_entry *before,
                       const struct rf_etcd_entry *after)
{
    const struct rf_etcd_source *source = context;
    if (source->writer != NULL && source->writer->changed != NULL) {
        source->writer->changed(source->writer, before, after);
    }
}

static int on_committed(void *context, const struct rf_etcd_group *group, int64_t revision)
{
    const struct rf_etcd_source *source = context;
    return rf_etcd_seals_update(source->seals, group, revision);
}

static void on_skipped(void *context, struct rf_slice key, const char *reason)
{
    const struct rf_etcd_source *source = context;
    char text[RF_ETCD_KEY_SIZE];
    (void)snprintf(text, sizeof(text), "%.*s",
                   (int)(key.size < sizeof(text) ? key.size : sizeof(text)),
                   key.size > 0 ? (const char *)key.data : "");
    rf_mirror_skip(source->mirror, text, reason);
}

static void begin_commit(void *context)
{
    const struct rf_etcd_source *source = context;
    rf_etcd_seals_begin_list(source->seals);
}

static void keep_group(void *context, const char *group)
{
    rf_mirror_keep(context, group);
}

/* Removes the restored groups that etcd no longer has. */
static void end_commit(void *context)
{
    const struct rf_etcd_source *source = context;
    rf_mirror_begin_list(source->mirror);
    rf_etcd_seals_visit(source->seals, keep_group, source->mirror);
    rf_mirror_end_list(source->mirror);
}

static void on_failed(void *context, const struct rf_error *failure)
{
    struct rf_etcd_source *source = context;
    char text[2 * RF_ERROR_TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%s; %s", failure->text, remedy_of(source, failure->code));
    rf_mirror_fail(source->mirror, text);
    atomic_store(&source->is_settled, true);
}

/* ---- seals ---- */

static bool publish(void *context, const struct rf_source_group *group)
{
    struct rf_etcd_source *source = context;
    const uint64_t sequence = rf_mirror_put(source->mirror, group);
    source->sequence = sequence != 0 ? sequence : source->sequence;
    return sequence != 0;
}

static uint64_t highest_token(void *context, const char *group)
{
    const struct rf_etcd_source *source = context;
    return rf_mirror_token(source->mirror, group);
}

/* It does not matter whose seal has won: the watch brings it. */
static void on_sealed(void *context, const void *response, const struct rf_error *failure)
{
    (void)response;
    struct rf_etcd_source *source = context;
    source->seal_calls_count--;
    if (failure == NULL) {
        return;
    }
    const uint64_t now_ns = rf_clock_ns();
    source->seal_pause_ns = now_ns + RF_ETCD_SEAL_RETRY_MS * RF_MS;
    if (now_ns >= source->seal_warning_ns || failure->code != source->seal_warning_code) {
        source->seal_warning_code = failure->code;
        source->seal_warning_ns = now_ns + SEAL_WARNING_INTERVAL_S * RF_S;
        rf_log(&source->config.log, RF_LOG_WARN,
               "seal_failed error=\"%s\" text=\"changed groups have no fencing token until a "
               "registry can write to etcd: %s\"",
               failure->text, remedy_of(source, failure->code));
    }
}

/* A seal that cannot be sent is proposed again. */
static void send_seal(struct rf_etcd_source *source, const struct rf_etcd_proposal *proposal)
{
    char *text = rf_etcd_value_format(RF_ETCD_SEAL, &proposal->seal);
    if (text == NULL) {
        return;
    }
    char buffer[RF_ETCD_KEY_SIZE];
    Etcd__PutRequest put = ETCD__PUT_REQUEST__INIT;
    put.key = rf_etcd_bytes(rf_etcd_key_format(source->config.options->prefix, RF_ETCD_SEAL,
                                               proposal->group, "", buffer));
    put.value = rf_etcd_bytes(rf_slice_text(text));
    Etcd__Compare compare = ETCD__COMPARE__INIT;
    compare.target = ETCD__COMPARE__TARGET__MOD;
    compare.key = put.key;
    compare.operand_case = ETCD__COMPARE__OPERAND_MOD_REVISION;
    compare.mod_revision = proposal->mod_revision;
    Etcd__Operation operation = ETCD__OPERATION__INIT;
    operation.kind_case = ETCD__OPERATION__KIND_PUT;
    operation.put = &put;
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    request.n_compare = request.n_success = 1;
    request.compare = (Etcd__Compare *[]){&compare};
    request.success = (Etcd__Operation *[]){&operation};
    source->seal_calls_count += rf_etcd_call_start(source->client, RF_ETCD_TXN, &request.base,
                                                   SEAL_TIMEOUT_MS, on_sealed, source) != NULL;
    free(text);
}

/* Returns the latest time for the next call. */
static uint64_t run_seals(struct rf_etcd_source *source)
{
    const struct rf_etcd_time now = {rf_clock_ns(), rf_clock_wall_ns() / RF_MS};
    const uint64_t next_ns = rf_etcd_seals_run(source->seals, now);
    struct rf_etcd_proposal proposal;
    while (now.ns >= source->seal_pause_ns && source->seal_calls_count < SEAL_CALLS_MAX &&
           rf_etcd_seals_propose(source->seals, now, &proposal)) {
        send_seal(source, &proposal);
    }
    /* A group of the list that still awaits its seal must not look absent. */
    const uint64_t proven_ns = source->follower.proven_ns;
    if (proven_ns > source->confirmed_ns && rf_etcd_seals_is_settled(source->seals)) {
        source->confirmed_ns = proven_ns;
        rf_mirror_confirm(source->mirror, proven_ns,
                          (uint64_t)rf_etcd_store_revision(source->store));
        atomic_store(&source->is_settled, true);
    }
    return next_ns;
}

bool rf_etcd_source_shows(struct rf_etcd_source *source, const char *group,
                          struct rf_etcd_wait *wait)
{
    if (wait->sequence == 0) {
        if (rf_etcd_store_revision(source->store) < wait->revision ||
            !rf_etcd_seals_is_published(source->seals, group, wait->revision)) {
            return false;
        }
        wait->sequence = source->sequence;
    }
    return rf_mirror_published(source->mirror) >= wait->sequence;
}

/* ---- the thread ---- */

static void *run(void *context)
{
    struct rf_etcd_source *source = context;
    struct rf_etcd_writer *writer = source->writer;
    struct rf_etcd_view view = {
        .source = source,
        .client = source->client,
        .store = source->store,
        .prefix = source->config.options->prefix,
    };
    struct pollfd fds[] = {
        {.fd = source->stop_fd, .events = POLLIN},
        {.fd = rf_mirror_published_fd(source->mirror), .events = POLLIN},
        {.fd = writer != NULL ? writer->fd : -1, .events = POLLIN},
    };
    while (fds[0].revents == 0) {
        uint64_t next_ns = rf_etcd_follower_run(&source->follower, rf_clock_ns());
        view.is_current = rf_etcd_follower_is_watching(&source->follower);
        if (view.is_current) {
            next_ns = rf_earlier(next_ns, run_seals(source));
        }
        if (writer != NULL) {
            next_ns = rf_earlier(next_ns, writer->run(writer, &view));
        }
        atomic_store(&source->moved_ns, rf_clock_ns());
        rf_etcd_client_run(source->client, fds, fds[2].fd >= 0 ? 3 : 2, next_ns);
        if (fds[1].revents != 0) {
            eventfd_t count;
            (void)eventfd_read(fds[1].fd, &count); /* it is only a wake-up */
        }
    }
    if (writer != NULL) {
        writer->stop(writer, &view);
    }
    return NULL;
}

static int open_parts(struct rf_etcd_source *source, struct rf_error *err)
{
    const struct rf_etcd_options *options = source->config.options;
    const struct rf_etcd_client_config client = {
        .endpoints = (const char *const *)options->endpoints,
        .endpoint_count = options->endpoints_count,
        .ca_file = options->ca_file,
        .cert_file = options->cert_file,
        .key_file = options->key_file,
        .user = options->user,
        .password_file = options->password_file,
    };
    const struct rf_mirror_config mirror = {
        .source = RF_MEMBER_ETCD,
        .stale_after_ms = RF_ETCD_STALE_MS,
        .scope = options->prefix,
        .data_dir_fd = source->config.data_dir_fd,
        .log = source->config.log,
    };
    int code = rf_etcd_client_new(&client, &source->client, err);
    code = code < 0 ? code : rf_mirror_new(&mirror, &source->mirror, err);
    if (code < 0) {
        return code;
    }
    source->store = rf_etcd_store_new(&(struct rf_etcd_store_config){
        options->prefix, STORE_SIZE_MAX, source, on_changed, on_committed, on_skipped});
    source->seals = rf_etcd_seals_new(
        &(struct rf_etcd_seals_config){source->config.placement, source, publish, highest_token});
    if (source->store == NULL || source->seals == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    rf_etcd_follower_init(&source->follower, &(struct rf_etcd_follower_config){
                                                 source->client, source->store, options->prefix,
                                                 source, begin_commit, end_commit, on_failed});
    source->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return source->stop_fd >= 0 ? 0 : rf_error_set(err, -EMFILE, "eventfd: %s", strerror(errno));
}

int rf_etcd_source_new(const struct rf_etcd_source_config *config,
                       struct rf_etcd_source **ret_source, struct rf_error *err)
{
    struct rf_etcd_source *source = malloc(sizeof(*source));
    if (source == NULL) {
        return rf_error_set(err, -ENOMEM, "option -etcd: out of memory");
    }
    *source = (struct rf_etcd_source){.config = *config, .stop_fd = -1, .moved_ns = rf_clock_ns()};
    const int code = open_parts(source, err);
    if (code < 0) {
        rf_etcd_source_free(source);
        return rf_error_prefix(err, code, "option -etcd");
    }
    *ret_source = source;
    return 0;
}

struct rf_source *rf_etcd_source_interface(struct rf_etcd_source *source)
{
    return rf_mirror_source(source->mirror);
}

int rf_etcd_source_start(struct rf_etcd_source *source, struct rf_etcd_writer *writer,
                         struct rf_error *err)
{
    source->writer = writer;
    const int code = rf_thread_start(&source->thread, run, source);
    source->is_started = code == 0;
    return code < 0 ? rf_error_set(err, code, "cannot start the etcd thread: %s", rf_strerror(code))
                    : 0;
}

bool rf_etcd_source_is_settled(const struct rf_etcd_source *source)
{
    return source == NULL || atomic_load(&source->is_settled);
}

uint64_t rf_etcd_source_moved_ns(const struct rf_etcd_source *source)
{
    return source != NULL ? atomic_load(&source->moved_ns) : UINT64_MAX;
}

void rf_etcd_source_stop(struct rf_etcd_source *source)
{
    if (source != NULL && source->is_started) {
        (void)eventfd_write(source->stop_fd, 1);  /* cannot fail: this is its only write */
        (void)pthread_join(source->thread, NULL); /* cannot fail for a joinable thread */
        source->is_started = false;
    }
}

void rf_etcd_source_free(struct rf_etcd_source *source)
{
    if (source == NULL) {
        return;
    }
    rf_etcd_client_free(source->client);
    rf_etcd_seals_free(source->seals);
    rf_etcd_store_free(source->store);
    rf_mirror_free(source->mirror);
    if (source->stop_fd >= 0) {
        (void)close(source->stop_fd);
    }
    free(source);
}
