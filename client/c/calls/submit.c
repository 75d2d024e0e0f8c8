/* SPDX-License-Identifier: MIT
 *
 * submit.c - the asynchronous calls and event loop integration.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/c/calls/match.h"
#include "client/c/connection/loop.h"
#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"

constexpr int SUBMITTED_SIZE_MAX = 16 * 1024 * 1024; /* of all requests together */

static_assert(SUBMITTED_SIZE_MAX / REGFAST_SUBMITTED_MAX >= 4096, "a usual request always fits");

/* The call struct that decodes the reply. */
union answer {
    struct rf_call call;
    struct rf_match_call match;
    struct rf_choice_call choice;
    struct rf_owners_call owners;
};

/* A submitted request and its frame, in one allocation. */
struct submission {
    union answer as;
    void *user;
    uint8_t frame[];
};

/* Call after rf_request_enter. */
static int submit(const struct rf_request *request, const union answer *answer, void *user,
                  struct rf_error *err)
{
    struct regfast_client *client = request->client;
    const bool is_empty = request->op == RF_WIRE_MATCH_MANY && request->count == 0;
    const size_t size_max = rf_request_size_max(request);
    struct submission *submission = malloc(sizeof(*submission) + size_max);
    if (submission == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a request of %zu bytes", size_max);
    }
    const size_t frame_size =
        is_empty ? 0 : rf_request_encode(request, submission->frame, size_max);
    const struct rf_submissions *all = &client->submissions;
    if (all->count == REGFAST_SUBMITTED_MAX || frame_size > SUBMITTED_SIZE_MAX - all->size) {
        free(submission);
        return rf_error_set(
            err, REGFAST_EQUEUEFULL,
            "%zu requests of %zu bytes are submitted and not yet collected: at most %d, of "
            "%d bytes",
            all->count, all->size, REGFAST_SUBMITTED_MAX, SUBMITTED_SIZE_MAX);
    }
    submission->as = *answer;
    submission->as.call.frame = submission->frame;
    submission->as.call.frame_size = frame_size;
    submission->as.call.is_submitted = true;
    submission->user = user;
    client->submissions.count++;
    client->submissions.size += frame_size;
    submission->as.call.deadline_ns = request->deadline_ns;
    if (is_empty) { /* completes without a registry */
        submission->as.call.is_done = true;
        rf_calls_append(&client->done, &submission->as.call);
    } else {
        const uint64_t started_ns = request->deadline_ns - client->call_timeout_ns;
        rf_client_start(client, &submission->as.call, started_ns);
    }
    return 0;
}

static int submit_key(struct rf_request *request, const union answer *answer, void *user,
                      char *errbuf, size_t errbuf_size)
{
    struct rf_error err = {};
    int code = rf_request_enter(request, &err);
    if (code == 0) {
        code = submit(request, answer, user, &err);
        rf_client_leave(request->client);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int regfast_submit_match(struct regfast_client *client, const char *group, const void *key,
                         size_t key_size, struct regfast_owner *owner, void *user, char *errbuf,
                         size_t errbuf_size)
{
    struct rf_request request = {.op = RF_WIRE_MATCH,
                                 .client = client,
                                 .ret = owner,
                                 .group = group,
                                 .key = {key, key_size}};
    const union answer answer = {.match = {.call.take = rf_match_take, .owner = owner}};
    return submit_key(&request, &answer, user, errbuf, errbuf_size);
}

int regfast_submit_match_with(struct regfast_client *client, const char *group, const void *key,
                              size_t key_size, const struct regfast_match_options *options,
                              struct regfast_choice *choice, void *user, char *errbuf,
                              size_t errbuf_size)
{
    struct rf_request request = {.op = RF_WIRE_MATCH_WITH,
                                 .client = client,
                                 .ret = choice,
                                 .group = group,
                                 .key = {key, key_size},
                                 .options = options};
    const union answer answer = {.choice = {.call.take = rf_choice_take, .choice = choice}};
    return submit_key(&request, &answer, user, errbuf, errbuf_size);
}

/* Returns 0 on success: a completion has no count. */
static int take_all_owners(struct rf_call *call, const uint8_t *payload, size_t size,
                           struct rf_error *err)
{
    int code = rf_owners_take(call, payload, size, err);
    return code < 0 ? code : 0;
}

int regfast_submit_match_many(struct regfast_client *client, const char *group,
                              const struct regfast_key *keys, size_t keys_count,
                              struct regfast_owner *owners, void *user, char *errbuf,
                              size_t errbuf_size)
{
    struct rf_error err = {};
    struct rf_request request = {.op = RF_WIRE_MATCH_MANY,
                                 .client = client,
                                 .ret = owners,
                                 .group = group,
                                 .keys = keys,
                                 .count = keys_count};
    const union answer answer = {.owners = {.call.take = take_all_owners,
                                            .owners = owners,
                                            .count_min = keys_count,
                                            .count_max = keys_count}};
    int code = rf_request_enter(&request, &err);
    if (code == 0) {
        const size_t fit = rf_request_fit(&request);
        code = fit == keys_count
                   ? submit(&request, &answer, user, &err)
                   : rf_error_set(&err, RF_ELIMIT, "%zu keys: the first %zu of them fill a request",
                                  keys_count, fit);
        rf_client_leave(client);
    }
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

/* ---- completions ---- */

int regfast_next_completion(struct regfast_client *client,
                            struct regfast_completion *ret_completion)
{
    if (client == nullptr || ret_completion == nullptr) {
        return -EINVAL;
    }
    /* Only a lock needs a deadline, and reading the clock would cost more than the rest. */
    const int code = rf_client_enter(
        client, client->lock != nullptr ? rf_client_deadline_ns(client) : 0, nullptr);
    if (code < 0) {
        return code;
    }
    free(client->submissions.taken);
    client->submissions.taken = rf_calls_pop(&client->done);
    const struct rf_call *call = client->submissions.taken;
    if (call != nullptr) {
        RF_ASSERT(client->submissions.count > 0 && client->submissions.size >= call->frame_size);
        client->submissions.count--;
        client->submissions.size -= call->frame_size;
        *ret_completion = (struct regfast_completion){
            .user = ((const struct submission *)call)->user,
            .code = call->code,
            .error = call->code < 0 ? call->err.text : "",
        };
    }
    rf_client_leave(client);
    return call != nullptr;
}

void rf_client_drop_submissions(struct regfast_client *client)
{
    RF_ASSERT(client->submissions.count == client->calls.count + client->done.count);
    struct rf_call *call;
    while ((call = rf_calls_pop(&client->calls)) != nullptr) {
        RF_ASSERT(call->is_submitted); /* no thread is in a blocking call now */
        free(call);
    }
    while ((call = rf_calls_pop(&client->done)) != nullptr) {
        free(call);
    }
    free(client->submissions.taken);
    client->submissions = (struct rf_submissions){};
}

/* ---- event loops ---- */

int regfast_fd(const struct regfast_client *client)
{
    if (client == nullptr) {
        return -EINVAL;
    }
    return client->process == getpid() ? client->link.epoll_fd : REGFAST_EFORKED;
}

int regfast_timeout_ms(struct regfast_client *client)
{
    if (client == nullptr) {
        return -1;
    }
    if (rf_client_enter(client, rf_client_deadline_ns(client), nullptr) < 0) {
        return 0; /* regfast_process reports the error */
    }
    uint64_t next_ns = client->done.count > 0 ? 0 : rf_client_next_ns(client);
    rf_client_leave(client);
    return rf_timeout_ms(next_ns, rf_clock_ns());
}

int regfast_process(struct regfast_client *client, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    struct rf_request request = {.op = RF_WIRE_NONE, .client = client, .ret = &err};
    int code = rf_request_enter(&request, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    rf_client_process(client);
    code = (int)client->done.count;
    rf_client_leave(client);
    return code;
}
