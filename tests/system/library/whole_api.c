/* SPDX-License-Identifier: MIT
 *
 * whole_api.c - a user's program that passes or reads every public struct, and then forks.
 *
 * Usage: whole_api REGISTRY GOSSIP_ADDRESS BIND. Each struct that it allocates ends at a page that
 * cannot be accessed, so a library that reads or writes beyond one crashes.
 */
#include <err.h>
#include <errno.h>
#include <regfast.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/countof.h"

constexpr int TIMEOUT_MS = 60000;

static char error[REGFAST_ERROR_SIZE];
#define ERRBUF error, sizeof(error)
#define CHECK(condition) \
    ((condition) ? (void)0 : errx(1, "line %d: %s: %s", __LINE__, #condition, error))
#define NEW(type, count) ((struct type *)before_guard_page((count) * sizeof(struct type)))

static const struct regfast_key keys[] = {{"alice", 5}, {"bob", 3}};
static struct regfast_client *client;
static struct regfast_watch *watch;
static struct regfast_reader *reader;
static struct regfast_tracker *tracker;
static atomic_int transfers_count;

static void *before_guard_page(size_t size)
{
    const size_t page = (size_t)getpagesize();
    char *pages =
        mmap(nullptr, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(pages != MAP_FAILED && mprotect(pages + page, page, PROT_NONE) == 0);
    return pages + page - size;
}

static void open_watch(const char *registry, uint32_t background)
{
    struct regfast_options *options = NEW(regfast_options, 1);
    *options = (struct regfast_options){.size = sizeof(*options),
                                        .call_timeout_ms = TIMEOUT_MS,
                                        .background = background,
                                        .no_discovery = 1};
    CHECK(regfast_open(registry, options, &client, ERRBUF) == 0);
    CHECK(regfast_watch(client, "web", &watch, ERRBUF) == 0);
    CHECK(regfast_reader_new(watch, &reader, ERRBUF) == 0);
    CHECK(regfast_tracker_new(watch, "a", &tracker, ERRBUF) == 0);
}

static void close_watch(void)
{
    regfast_tracker_free(tracker);
    regfast_reader_free(reader);
    regfast_watch_close(watch);
    regfast_close(client);
}

static void await_ring(struct regfast_watch *of, uint64_t count)
{
    struct regfast_watch_status *status = NEW(regfast_watch_status, 1);
    status->size = sizeof(*status);
    do {
        CHECK(regfast_watch_wait(of, status->updates, TIMEOUT_MS, ERRBUF) == 0);
        CHECK(regfast_watch_status(of, status) == 0);
    } while (status->in_ring_count != count);
    CHECK(status->size == sizeof(*status) && status->resyncs == 0);
}

static int send_nothing(void *, const struct regfast_transfer *transfer)
{
    CHECK(strcmp(transfer->addr, "10.0.0.1:80") == 0 && transfer->timeout_ms > 0);
    CHECK(regfast_transfer_includes(transfer, "k", 1) >= 0);
    transfers_count++;
    return 0;
}

/* By gossip if there is a `bind`, otherwise by lease. The member "a" hands over. */
static struct regfast_registration *join(const char *id, const char *registry, const char *bind)
{
    static const struct regfast_meta meta[] = {{"rack", "1"}, {"zone", "eu"}};
    struct regfast_gossip_options *gossip = NEW(regfast_gossip_options, 1);
    struct regfast_lease_options *lease = NEW(regfast_lease_options, 1);
    struct regfast_register_options *options = NEW(regfast_register_options, 1);
    *gossip = (struct regfast_gossip_options){.size = sizeof(*gossip), .bind = bind};
    *lease = (struct regfast_lease_options){.size = sizeof(*lease), .ttl_s = 600};
    *options = (struct regfast_register_options){.size = sizeof(*options),
                                                 .id = id,
                                                 .group = "web",
                                                 .addr = "10.0.0.1:80",
                                                 .registries = registry,
                                                 .meta = meta,
                                                 .meta_count = 2,
                                                 .gossip = bind != nullptr ? gossip : nullptr,
                                                 .lease = bind != nullptr ? nullptr : lease};
    if (id[0] == 'a') {
        options->handover_send = send_nothing;
        options->handover_watch = watch;
        options->handover_timeout_ms = TIMEOUT_MS;
    }
    struct regfast_registration *registration;
    CHECK(regfast_register(options, &registration, ERRBUF) == 0);
    CHECK(regfast_registration_wait(registration, TIMEOUT_MS, ERRBUF) == 0);
    return registration;
}

static void check_members(struct regfast_member_list *list)
{
    CHECK(list->count == 3 && list->members[1]->ttl_s == 600);
    CHECK(list->members[2]->source == REGFAST_SOURCE_GOSSIP);
    for (int i = 0; i < 3; i++) {
        const struct regfast_member *member = list->members[i];
        CHECK(member->id[0] == 'a' + i && member->in_ring && member->next_weight == -1);
        CHECK(member->meta_count == 2 && strcmp(member->meta[1].value, "eu") == 0);
    }
    regfast_member_list_free(list);
}

static void check_lists(void)
{
    struct regfast_member_list *members;
    CHECK(regfast_members(client, "web", &members, ERRBUF) == 0);
    check_members(members);
    CHECK(regfast_watch_members(watch, &members, ERRBUF) == 0);
    check_members(members);

    struct regfast_group_list *groups;
    CHECK(regfast_groups(client, &groups, ERRBUF) == 0 && groups->count == 2);
    CHECK(strcmp(groups->groups[1]->name, "web") == 0 && groups->groups[1]->in_ring_count == 3);
    regfast_group_list_free(groups);

    struct regfast_info_list *info;
    uint64_t groups_count = 0;
    CHECK(regfast_info(client, &info, ERRBUF) == 0);
    for (size_t i = 0; i < info->count; i++) {
        groups_count +=
            strcmp(info->entries[i]->name, "groups") == 0 ? info->entries[i]->number : 0;
    }
    CHECK(groups_count == 2);
    regfast_info_list_free(info);

    struct regfast_moves *moves;
    CHECK(regfast_tracker_next(tracker, &moves) == 1 && moves->lost_count == 2);
    CHECK(strcmp(moves->lost[1]->id, "c") == 0 && moves->gained[0]->share > 0);
    regfast_moves_free(moves);
}

static void check_lookups(void)
{
    struct regfast_owner *remote = NEW(regfast_owner, 2);
    struct regfast_owner *local = NEW(regfast_owner, 2);
    struct regfast_completion *completion = NEW(regfast_completion, 1);
    CHECK(regfast_submit_match_many(client, "web", keys, 2, remote, local, ERRBUF) == 0);
    while (regfast_next_completion(client, completion) == 0) {
        CHECK(regfast_ping(client, nullptr, ERRBUF) == 0);
    }
    CHECK(completion->code == 0 && completion->user == local);
    CHECK(regfast_local_match_many(reader, keys, 2, local) == 0);
    CHECK(strlen(local[1].id) == 1 && strcmp(local[1].id, remote[1].id) == 0);

    struct regfast_ownership *ownership = NEW(regfast_ownership, 1);
    CHECK(regfast_local_ownership(reader, remote[1].id, "bob", 3, ownership) == 0 &&
          ownership->is_mine);
    CHECK(regfast_is_replaced("no such group", ownership->owner.id, ownership->owner.addr) == 0);
    struct regfast_match_options *options = NEW(regfast_match_options, 1);
    *options = (struct regfast_match_options){
        .size = sizeof(struct regfast_match_options), .zone = "none", .spread = 1, .cost = 2};
    struct regfast_choice *choice = NEW(regfast_choice, 1);
    CHECK(regfast_local_match_with(reader, "bob", 3, options, choice) == 0 && choice->is_owner);
    CHECK(regfast_match_with(client, "web", "bob", 3, options, choice, ERRBUF) == 0 &&
          strcmp(choice->member.id, remote[1].id) == 0);
    choice->is_owner = 0;
    CHECK(regfast_submit_match_with(client, "web", "bob", 3, options, choice, nullptr, ERRBUF) ==
          0);
    CHECK(regfast_owners_across_zones(client, "web", "bob", 3, 2, remote, ERRBUF) == 2);
    CHECK(regfast_next_completion(client, NEW(regfast_completion, 1)) == 1 && choice->is_owner);
    CHECK(regfast_local_owners_across_zones(reader, "bob", 3, 2, local) == 2);
}

static void check_refusals(struct regfast_registration *registration)
{
    struct regfast_owner owners[2];
    struct regfast_ownership ownership;
    struct regfast_choice choice;
    struct regfast_watch_status status = {.size = sizeof(status)};
    struct regfast_member_list *members;
    struct regfast_moves *moves;
    const int codes[] = {
        regfast_local_match(reader, "k", 1, owners),
        regfast_local_match(reader, error, sizeof(error), owners),
        regfast_local_match_many(reader, keys, 2, owners),
        regfast_local_owners(reader, "k", 1, 2, owners),
        regfast_local_next_owner(reader, "k", 1, owners),
        regfast_local_ownership(reader, "a", "k", 1, &ownership),
        regfast_local_match_with(reader, "k", 1,
                                 &(struct regfast_match_options){
                                     .size = sizeof(struct regfast_match_options), .spread = 1},
                                 &choice),
        regfast_watch_status(watch, &status),
        regfast_watch_wait(watch, 0, 0, ERRBUF),
        regfast_watch_members(watch, &members, ERRBUF),
        regfast_reader_new(watch, &reader, ERRBUF),
        regfast_tracker_new(watch, "a", &tracker, ERRBUF),
        regfast_tracker_fd(tracker),
        regfast_tracker_next(tracker, &moves),
        regfast_registration_state(registration),
        regfast_registration_fd(registration),
        regfast_registration_wait(registration, 0, ERRBUF),
        regfast_set_weight(registration, 1, ERRBUF),
        regfast_set_next_weight(registration, 1, ERRBUF),
        regfast_set_healthy(registration, 0, ERRBUF),
        regfast_handover(registration, 1, ERRBUF),
        regfast_leave(registration, 0, ERRBUF),
        regfast_drain_and_leave(registration, 0, 0, ERRBUF),
    };
    for (size_t i = 0; i < RF_COUNTOF(codes); i++) {
        if (codes[i] != REGFAST_EFORKED) {
            errx(1, "call %zu has returned %d in a child", i, codes[i]);
        }
    }
    CHECK(strstr(error, "parent process") != nullptr);
}

static void await_child(pid_t child)
{
    int status;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
}

static void check_inherited_copy(void)
{
    struct regfast_client *own_client;
    struct regfast_watch *own_watch;
    struct regfast_watch_status status = {.size = sizeof(status)};
    CHECK(regfast_open("127.0.0.1:1", nullptr, &own_client, ERRBUF) == 0);
    CHECK(regfast_watch_after_fork(own_client, watch, &own_watch, ERRBUF) == 0);
    CHECK(regfast_watch_status(own_watch, &status) == 0 && status.state == REGFAST_WATCH_STALE &&
          status.in_ring_count > 0);
    CHECK(regfast_watch_after_fork(own_client, own_watch, &own_watch, ERRBUF) == -EINVAL);
    regfast_close(own_client);
}

static void check_fork(struct regfast_registration *registration)
{
    const pid_t child = fork();
    if (child == 0) {
        check_refusals(registration);
        check_inherited_copy();
        regfast_registration_free(registration);
        close_watch();
        _exit(0);
    }
    await_child(child);
}

/* The child's client also receives the update for the inherited watch, which must keep failing. */
static void check_fork_without_thread(const char *registry, struct regfast_registration *leaver)
{
    open_watch(registry, 0);
    await_ring(watch, 2);
    CHECK(regfast_drain_and_leave(leaver, 0, TIMEOUT_MS, ERRBUF) == 0);
    const pid_t child = fork();
    if (child == 0) {
        struct regfast_watch *own;
        check_refusals(leaver);
        CHECK(regfast_watch(client, "web", &own, ERRBUF) == 0);
        await_ring(own, 1);
        check_refusals(leaver);
        _exit(0);
    }
    await_child(child);
    close_watch();
}

static int pack_nothing(void *, const struct regfast_keys *set, struct regfast_message *message)
{
    return set != nullptr && message->timeout_ms > 0 ? 0 : -EINVAL;
}

static int install_nothing(void *context, const void *key, size_t key_size, const void *value,
                           size_t value_size)
{
    return context == key || key_size + value_size == 0 || value == nullptr ? -EINVAL : 0;
}

static void drop_nothing(void *, const struct regfast_keys *set)
{
    CHECK(regfast_keys_share(set) > 0);
}

static int pass_on(void *receiver, const void *data, size_t size)
{
    return regfast_receiver_write(receiver, data, size);
}

/* `context` has the registrations of the members "x" and "y". */
static void deliver(void *context, struct regfast_message *message)
{
    _Atomic(struct regfast_registration *) *members = context;
    struct regfast_receiver *receiver;
    const char *reply = "";
    if (regfast_receiver_new(members[message->id[0] - 'x'], &receiver) == 0) {
        (void)regfast_message_write(message, pass_on, receiver);
        CHECK(regfast_receiver_finish(receiver, &reply) >= 200);
    }
    strcpy(message->reply, reply);
}

static void check_key_set(void)
{
    struct regfast_keys *set;
    uint64_t first;
    uint64_t last;
    CHECK(regfast_keys_new(&(struct regfast_key){"k", 1}, 1, &set) == 0);
    CHECK(regfast_keys_range(set, regfast_keys_placement(set), 0, &first, &last) == 1);
    CHECK(first == regfast_position("v2", "k", 1) && last == first);
    CHECK(regfast_keys_range(set, "v2", 1, &first, &last) == 0);
    regfast_keys_free(set);
}

static void check_exclusive(const char *registry)
{
    static _Atomic(struct regfast_registration *) members[2];
    struct regfast_exclusive_options *exclusive = NEW(regfast_exclusive_options, 1);
    *exclusive = (struct regfast_exclusive_options){.size = sizeof(*exclusive),
                                                    .context = (void *)members,
                                                    .pack = pack_nothing,
                                                    .install = install_nothing,
                                                    .drop = drop_nothing,
                                                    .send = deliver,
                                                    .secret = "a secret of the tests"};
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    struct regfast_register_options options = {.size = sizeof(options),
                                               .group = "state",
                                               .addr = "10.0.0.1:80",
                                               .registries = registry,
                                               .lease = &lease,
                                               .exclusive = exclusive,
                                               .handover_timeout_ms = TIMEOUT_MS};
    CHECK(regfast_watch(client, "state", &options.handover_watch, ERRBUF) == 0);
    for (size_t i = 0; i < 2; i++) {
        struct regfast_registration *member;
        options.id = i == 0 ? "x" : "y";
        CHECK(regfast_register(&options, &member, ERRBUF) == 0);
        members[i] = member;
    }
    await_ring(options.handover_watch, 2);
    CHECK(regfast_drain_and_leave(members[0], 0, TIMEOUT_MS, ERRBUF) == 0);
    struct regfast_permit *permit;
    CHECK(regfast_exclusive_ready(members[0], ERRBUF) == REGFAST_ENOTREADY);
    CHECK(regfast_acquire(members[0], "k", 1, 0, &permit) == REGFAST_EMISDIRECTED);
    CHECK(regfast_acquire(members[1], "k", 1, TIMEOUT_MS, &permit) == 0);
    CHECK(regfast_exclusive_serves(members[1], "k", 1) == 1);
    regfast_permit_mark_written(permit);
    regfast_release(permit);
    struct regfast_exclusive_status *status = NEW(regfast_exclusive_status, 1);
    status->size = sizeof(*status);
    CHECK(regfast_exclusive_status(members[1], status) == 0 && status->transfers_received > 0 &&
          status->resets == 0);
    struct regfast_keys *remaining, *in_doubt;
    CHECK(regfast_exclusive_remaining(members[1], &remaining, &in_doubt) == -EBUSY);
    CHECK(regfast_exclusive_remaining(members[0], &remaining, &in_doubt) == 0);
    regfast_registration_free(members[0]);
    regfast_registration_free(members[1]);
    CHECK(regfast_keys_include(remaining, "k", 1) == 0);
    regfast_keys_free(remaining);
    regfast_keys_free(in_doubt);
    regfast_watch_close(options.handover_watch);
}

int main(int argc, char **argv)
{
    CHECK(argc == 4);
    open_watch(argv[1], 1);
    struct regfast_registration *a = join("a", argv[1], nullptr);
    await_ring(watch, 1);
    struct regfast_registration *b = join("b", argv[1], nullptr);
    struct regfast_registration *c = join("c", argv[2], argv[3]);
    await_ring(watch, 3);
    check_lookups();
    check_fork(a);
    check_fork(c);
    check_lists();
    CHECK(regfast_handover(a, 0, ERRBUF) == 0 && transfers_count >= 2);
    CHECK(regfast_leave(a, TIMEOUT_MS, ERRBUF) == 0);
    regfast_registration_free(a);
    check_key_set();
    check_exclusive(argv[1]);
    close_watch();
    check_fork_without_thread(argv[1], b);
    regfast_registration_free(b);
    regfast_registration_free(c);
    return 0;
}
