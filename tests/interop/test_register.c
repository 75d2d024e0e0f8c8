/* SPDX-License-Identifier: MIT
 *
 * Registering through libregfast, with a node of ours as the registry; where the registry must also
 * answer clients, with the program itself, whose path is the argument.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/c/regfast.h"
#include "core/base/countof.h"
#include "core/encoding/address.h"
#include "core/os/own_address.h"
#include "core/value/member.h"
#include "fixture.h"
#include "nodes.h"

static const char *registry_program;
static const char *regfast_program;
static bool has_skipped;

/* Skips the scenario. cmocka's exit code ignores a skip, so main reports it to ctest. */
static void skip_scenario(const char *reason)
{
    print_message("skipped: %s\n", reason);
    has_skipped = true;
    skip();
}

/* Options that are right, for a registry at `registries`. Lifetime: static, the next call's. */
static struct regfast_gossip_options gossip_options; /* options_for resets and uses them */

static struct regfast_register_options options_for(const char *registries)
{
    static char bind[64];
    snprintf(bind, sizeof(bind), "%s:0", fixture_host());
    gossip_options = (struct regfast_gossip_options){.size = sizeof(gossip_options), .bind = bind};
    return (struct regfast_register_options){
        .size = sizeof(struct regfast_register_options),
        .id = "web-1",
        .group = "web",
        .addr = "10.0.0.1:80",
        .registries = registries,
        .gossip = &gossip_options,
    };
}

static struct regfast_registration *registered(const struct regfast_register_options *options)
{
    struct regfast_registration *registration = nullptr;
    char error[REGFAST_ERROR_SIZE];
    if (regfast_register(options, &registration, error, sizeof(error)) < 0) {
        fail_msg("%s", error);
    }
    return registration;
}

SCENARIO(a_registered_service_is_a_member_with_its_tags_until_it_leaves)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_register_options options = options_for(registry.address);
    options.weight = 17;
    options.placement = "crc32";
    options.hash_key = "cache1:80";
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    assert_true(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_true(node_sees_tag(&registry, "web-1", "addr", "10.0.0.1:80"));
    assert_true(node_sees_tag(&registry, "web-1", "replicas", "17"));
    assert_true(node_sees_tag(&registry, "web-1", "weight", "17"));
    assert_true(node_sees_tag(&registry, "web-1", "placement", "crc32"));
    assert_true(node_sees_tag(&registry, "web-1", "hash-key", "cache1:80"));
    assert_int_equal(regfast_leave(registration, 15000, nullptr, 0), 0);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_LEFT));
    assert_int_equal(regfast_leave(registration, 0, nullptr, 0), 0);
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), -ESHUTDOWN);
    regfast_registration_free(registration);
    node_kill(&registry);
}

SCENARIO(a_member_without_a_weight_omits_replicas)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_register_options options = options_for(registry.address);
    struct regfast_registration *registration = registered(&options);
    assert_soon(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_true(node_sees_tag(&registry, "web-1", "replicas", nullptr));
    regfast_registration_free(registration);
    node_kill(&registry);
}

SCENARIO(a_registration_outlives_registries_that_are_down)
{
    char registries[160];
    char address[64];
    snprintf(address, sizeof(address), "%s:%u", fixture_host(), fixture_port());
    snprintf(registries, sizeof(registries), "%s:%u,%s", fixture_host(), fixture_port(), address);
    struct regfast_register_options options = options_for(registries);
    struct regfast_registration *registration = registered(&options);
    char error[REGFAST_ERROR_SIZE];
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), -ETIMEDOUT);
    assert_soon(regfast_registration_wait(registration, 0, error, sizeof(error)) == -ETIMEDOUT &&
                strstr(error, address) != nullptr);
    struct rf_gossip_config *config = node_config("registry");
    config->bind = address;
    struct node registry = node_start(config);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    regfast_registration_free(registration);
    node_kill(&registry);
}

SCENARIO(a_weight_that_changes_is_told_to_all_and_to_those_that_come_later)
{
    char registries[64];
    snprintf(registries, sizeof(registries), "%s:%u", fixture_host(), fixture_port());
    struct regfast_register_options options = options_for(registries);
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_set_weight(registration, 5, nullptr, 0), 0); /* nobody is there yet */
    struct rf_gossip_config *config = node_config("registry");
    config->bind = registries;
    struct node registry = node_start(config);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_soon(node_sees_tag(&registry, "web-1", "replicas", "5"));
    assert_int_equal(regfast_set_weight(registration, 65535, nullptr, 0), 0);
    assert_soon(node_sees_tag(&registry, "web-1", "replicas", "65535"));
    assert_true(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_true(node_sees_tag(&registry, "web-1", "addr", "10.0.0.1:80"));
    node_kill(&registry);
    registry = node_start(config); /* without any state */
    assert_eventually(node_sees_tag(&registry, "web-1", "replicas", "65535"));
    node_kill(&registry);

    char error[REGFAST_ERROR_SIZE];
    assert_int_equal(regfast_set_weight(registration, 65536, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "weight 65536, allowed 0..65535");
    assert_int_equal(regfast_set_weight(nullptr, 1, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "the registration is NULL");
    (void)regfast_leave(registration, 15000, nullptr, 0);
    assert_int_equal(regfast_set_weight(registration, 1, nullptr, 0), -ESHUTDOWN);
    regfast_registration_free(registration);
}

SCENARIO(who_has_no_weight_for_a_while_can_take_it_back)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_register_options options = options_for(registry.address);
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_int_equal(regfast_set_weight(registration, 0, nullptr, 0), 0);
    assert_soon(node_sees_tag(&registry, "web-1", "replicas", "0"));
    assert_true(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    assert_int_equal(regfast_set_weight(registration, 500, nullptr, 0), 0);
    assert_soon(node_sees_tag(&registry, "web-1", "replicas", "500"));
    assert_int_equal(regfast_leave(registration, 15000, nullptr, 0), 0);
    regfast_registration_free(registration);
    node_kill(&registry);
}

/* A leave takes a second and more to spread: here there is nothing to wait for. */
SCENARIO(who_has_never_joined_has_left_at_once)
{
    char registries[64];
    snprintf(registries, sizeof(registries), "%s:%u", fixture_host(), fixture_port());
    struct regfast_register_options options = options_for(registries);
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_leave(registration, 0, nullptr, 0), 0);
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), -ESHUTDOWN);
    regfast_registration_free(registration);
}

SCENARIO(who_drains_has_no_weight_for_a_while_and_then_leaves)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_register_options options = options_for(registry.address);
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_soon(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_true(node_sees_tag(&registry, "web-1", "replicas", nullptr));
    const uint64_t begin_ms = now_ms();
    assert_int_equal(regfast_drain_and_leave(registration, 1000, 15000, nullptr, 0), 0);
    assert_true(now_ms() >= begin_ms + 1000);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_LEFT));
    assert_true(node_sees_tag(&registry, "web-1", "replicas", "0"));
    assert_true(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_int_equal(log_count("registry", "node_failed"), 0);
    assert_int_equal(regfast_drain_and_leave(registration, 1000, 0, nullptr, 0),
                     0); /* it has left */
    regfast_registration_free(registration);
    node_kill(&registry);
}

SCENARIO(an_addr_without_a_host_gets_the_machines_address)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_register_options options = options_for(registry.address);
    options.addr = ":8080";
    struct regfast_registration *registration = registered(&options);
    struct rf_address expected;
    (void)rf_own_address(nullptr, true, &expected);
    expected.port = 8080;
    char text[RF_ADDRESS_TEXT_SIZE];
    rf_address_format(&expected, text);
    assert_string_equal(regfast_registration_addr(registration), text);
    assert_soon(node_sees_tag(&registry, "web-1", "addr", text));
    regfast_registration_free(registration);
    node_kill(&registry);
}

#define KEY "b2xkIGtleSBvZiAzMiBieXRlcyBmb3IgdGhlIHRlc3Q=" /* base64 of the next line */
#define KEY_BYTES "old key of 32 bytes for the test"
#define OTHER_KEY "dGhpcmQga2V5IG9mIDE2IQ=="

/* A registry with that key and label. */
static struct node sealed_registry(const char *label)
{
    const struct rf_gossip_key key = {(const uint8_t *)KEY_BYTES, strlen(KEY_BYTES)};
    struct rf_gossip_config *config = node_config("registry");
    config->keys = &key;
    config->keys_count = 1;
    config->label = label;
    return node_start(config);
}

SCENARIO(a_service_with_key_and_label_is_a_member_of_a_sealed_cluster)
{
    struct node registry = sealed_registry("blue");
    struct regfast_register_options options = options_for(registry.address);
    gossip_options.encrypt = KEY;
    gossip_options.label = "blue";
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    assert_int_equal(regfast_leave(registration, 15000, nullptr, 0), 0);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_LEFT));
    regfast_registration_free(registration);
    node_kill(&registry);
}

/* It goes on trying, and says where and why in vain. */
static void assert_kept_out(const struct node *registry,
                            const struct regfast_register_options *options, const char *why)
{
    struct regfast_registration *registration = registered(options);
    char error[REGFAST_ERROR_SIZE] = "";
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), -ETIMEDOUT);
    assert_soon(regfast_registration_wait(registration, 0, error, sizeof(error)) < 0 &&
                strstr(error, why) != nullptr);
    assert_contains(error, registry->address);
    assert_int_equal(node_members_count(registry), 1);
    regfast_registration_free(registration);
}

SCENARIO(a_service_with_another_key_or_label_is_kept_out_and_told_why)
{
    struct node registry = sealed_registry("blue");
    struct regfast_register_options options = options_for(registry.address);
    gossip_options.label = "blue";
    gossip_options.encrypt = OTHER_KEY;
    assert_kept_out(&registry, &options,
                    "the peer encrypts with another key: give both the cluster's key");
    gossip_options.encrypt = nullptr;
    assert_kept_out(&registry, &options,
                    "the peer encrypts, and this node has no key: give it the cluster's key");
    gossip_options.encrypt = KEY;
    gossip_options.label = "red";
    assert_kept_out(&registry, &options, "without a reply: check that the labels match");
    gossip_options.label = nullptr;
    assert_kept_out(&registry, &options, "without a reply: check that the labels match");
    node_kill(&registry);

    struct node plain = node_start_at("plain", nullptr);
    options = options_for(plain.address);
    gossip_options.encrypt = KEY;
    assert_kept_out(
        &plain, &options,
        "the peer does not encrypt, and this node has keys: give the peer the cluster's key");
    node_kill(&plain);
}

static void assert_refused(const struct regfast_register_options *options, int code,
                           const char *text)
{
    struct regfast_registration *registration = nullptr;
    char error[REGFAST_ERROR_SIZE] = "";
    assert_int_equal(regfast_register(options, &registration, error, sizeof(error)), code);
    assert_null(registration);
    assert_non_null(strstr(error, text));
}

SCENARIO(wrong_options_are_refused_by_name)
{
    struct regfast_register_options good = options_for("127.0.0.1:7370");
    struct regfast_register_options options;
    assert_refused(nullptr, -EINVAL, "options are NULL");
    options = good;
    options.size = 8;
    assert_refused(&options, -EINVAL, "options of size 8");
    options = good;
    options.id = nullptr;
    assert_refused(&options, -EINVAL, "no id: it is required");
    options.id = "no\ttab";
    assert_refused(&options, -EINVAL, "id: node name 'no\\x09tab'");
    options = good;
    options.group = nullptr;
    assert_refused(&options, -EINVAL, "no group");
    options.group = "";
    assert_refused(&options, -EINVAL, "group");
    options = good;
    options.addr = nullptr;
    assert_refused(&options, -EINVAL, "addr");
    options.addr = "10.0.0.1";
    assert_refused(&options, -EINVAL, "addr: address '10.0.0.1': no port");
    options = good;
    options.weight = 65536;
    assert_refused(&options, -EINVAL, "weight 65536, allowed 1..65535");
    options.weight = 0;
    options.hash_key = "";
    assert_refused(&options, -EINVAL, "hash_key of 0 bytes, allowed 1..255");
    options.hash_key = nullptr;
    options.placement = "ngnix";
    assert_refused(&options, -EINVAL, "placement 'ngnix'");
    options = good;
    options.registries = nullptr;
    assert_refused(&options, -EINVAL, "registries: expected HOST:PORT");
    options.registries = ",";
    assert_refused(&options, -EINVAL, "registries: expected HOST:PORT,...: the list ',' is empty");
    options.registries = "10.0.0.1,,10.0.0.2:y";
    assert_refused(&options, -EINVAL, "address '10.0.0.2:y': port 'y'");
    options.registries = "";
    assert_refused(&options, -EINVAL, "registries: expected HOST:PORT");
    options.registries = "10.0.0.1:x";
    assert_refused(&options, -EINVAL, "address '10.0.0.1:x': port 'x'");
    options = good;
    gossip_options.encrypt = "short";
    assert_refused(&options, -EINVAL, "encrypt: key of 5 characters");
    gossip_options.encrypt = KEY;
    gossip_options.keyring_file = fixture_path("keys");
    assert_refused(&options, -EINVAL,
                   "both a key and a keyring file are set: use only one of them");
    gossip_options.encrypt = nullptr;
    assert_refused(&options, -ENOENT, "create it, mode 0600");
    gossip_options.keyring_file = nullptr;
    char label[257];
    memset(label, 'l', 256);
    label[256] = '\0';
    gossip_options.label = label;
    assert_refused(&options, -EINVAL, "label of 256 bytes, allowed 0..255");
    struct regfast_lease_options lease = {};
    options.lease = &lease;
    assert_refused(&options, -EINVAL, "lease options of size 0");
    lease.size = sizeof(lease);
    assert_refused(&options, -EINVAL, "both `gossip` and `lease` are set");
    gossip_options.size = 8;
    assert_refused(&options, -EINVAL, "gossip options of size 8");
    options = options_for("127.0.0.1:7370");
    gossip_options.bind = "nonsense";
    assert_int_equal(regfast_register(&options, nullptr, nullptr, 0), -EINVAL);
}

SCENARIO(no_registration_is_refused)
{
    assert_int_equal(regfast_registration_wait(nullptr, 0, nullptr, 0), -EINVAL);
    assert_int_equal(regfast_leave(nullptr, 0, nullptr, 0), -EINVAL);
    assert_int_equal(regfast_drain_and_leave(nullptr, 0, 0, nullptr, 0), -EINVAL);
    assert_string_equal(regfast_registration_addr(nullptr), "");
    regfast_registration_free(nullptr);
}

SCENARIO(options_of_a_newer_program_are_taken_unless_they_ask_for_more)
{
    struct {
        struct regfast_register_options known;
        uint64_t newer;
    } options = {.known = options_for("127.0.0.1:7370")};
    options.known.size = sizeof(options);
    struct regfast_registration *registration = registered(&options.known);
    regfast_registration_free(registration);
    options.newer = 1;
    assert_refused(&options.known, -EINVAL, "is the library older than the program");
}

SCENARIO(a_bind_address_in_use_is_named)
{
    struct node other = node_start_at("other", nullptr);
    struct regfast_register_options options = options_for(other.address);
    gossip_options.bind = other.address;
    assert_refused(&options, -EADDRINUSE, other.address);
    node_kill(&other);
}

/* As after kill -9: the name is known at a port where nobody listens any more. */
SCENARIO(a_service_that_was_killed_is_registered_again_on_another_port_at_once)
{
    struct rf_gossip_config *lan = node_config("registry");
    lan->profile = RF_GOSSIP_LAN; /* in which a death takes 4 s, and its name would 30 s more */
    struct node registry = node_start(lan);
    const char *seed = registry.address;
    struct rf_gossip_config *other = node_config("other"); /* who votes for what it knows */
    other->profile = RF_GOSSIP_LAN;
    other->seeds = &seed;
    other->seeds_count = 1;
    struct node voter = node_start(other);
    struct regfast_register_options options = options_for(registry.address);
    struct regfast_registration *registration = registered(&options);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    assert_soon(node_sees(&voter, "web-1", RF_MEMBER_ALIVE));
    regfast_registration_free(registration);

    options.addr = "10.0.0.2:80";
    registration = registered(&options);
    assert_eventually(node_sees_tag(&registry, "web-1", "addr", "10.0.0.2:80"));
    assert_eventually(node_sees_tag(&voter, "web-1", "addr", "10.0.0.2:80"));
    assert_true(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    sleep_ms(4000); /* the vote about its name takes 3.2 s */
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), 0);
    assert_int_equal(log_count("registry", "node_failed"), 0);
    regfast_registration_free(registration);
    node_kill(&voter);
    node_kill(&registry);
}

/* Registers, forks a worker that lives until `end_fd` is at its end, says so at `ready_fd`, and
 * waits to be killed. */
static void prefork(const struct regfast_register_options *options, int ready_fd, int end_fd)
{
    struct regfast_registration *registration;
    if (regfast_register(options, &registration, nullptr, 0) < 0 ||
        regfast_registration_wait(registration, FIXTURE_SOON_MS, nullptr, 0) < 0) {
        _exit(1);
    }
    pid_t worker = fork();
    char byte = 'w';
    if (worker != 0 && write(ready_fd, &byte, 1) != 1) {
        _exit(1);
    }
    while (read(end_fd, &byte, 1) < 0) {
    }
    _exit(0);
}

SCENARIO(a_worker_that_outlives_its_service_does_not_keep_the_name)
{
    char seed[64];
    snprintf(seed, sizeof(seed), "%s:%u", fixture_host(), fixture_port());
    struct regfast_register_options options = options_for(seed);
    int ready[2];
    int end[2];
    assert_int_equal(pipe(ready), 0);
    assert_int_equal(pipe(end), 0);
    pid_t service = fork(); /* before this process has sockets that it would inherit */
    if (service == 0) {
        close(end[1]);
        prefork(&options, ready[1], end[0]);
    }
    struct rf_gossip_config *lan = node_config("registry");
    lan->profile = RF_GOSSIP_LAN;
    lan->bind = seed;
    struct node registry = node_start(lan);
    char byte;
    assert_int_equal(read(ready[0], &byte, 1), 1);
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    assert_int_equal(kill(service, SIGKILL), 0);
    assert_int_equal(waitpid(service, nullptr, 0), service);

    options.addr = "10.0.0.2:80";
    struct regfast_registration *registration = registered(&options);
    assert_within_ms(3000, node_sees_tag(&registry, "web-1", "addr", "10.0.0.2:80"));
    close(end[1]); /* the worker ends */
    regfast_registration_free(registration);
    node_kill(&registry);
    close(end[0]);
    close(ready[0]);
    close(ready[1]);
}

static atomic_int last_state;

static void keep_state(void *context, int state)
{
    assert_ptr_equal(context, &last_state);
    atomic_store(&last_state, state);
}

/* Like a replaced container: the old address is silent, and does not refuse connections. */
SCENARIO(a_service_whose_old_location_is_silent_waits_for_its_id_and_has_it_when_that_is_dead)
{
    struct rf_gossip_config *lan = node_config("registry");
    const struct rf_gossip_tag tags[] = {{"group", RF_REGISTRY_GROUP}};
    lan->tags = tags;
    lan->tags_count = 1;
    lan->profile = RF_GOSSIP_LAN;
    struct node registry = node_start(lan);
    const char *seed = registry.address;
    struct rf_gossip_config *other = node_config("other");
    other->profile = RF_GOSSIP_LAN;
    other->seeds = &seed;
    other->seeds_count = 1;
    struct node witness = node_start(other);
    struct regfast_register_options options = options_for(registry.address);
    struct process *old =
        process_start("old", ARGUMENTS(regfast_program, "register", "-check", "none", "-group",
                                       "web", "-id", "web-1", "-addr", "10.0.0.1:80", "-registries",
                                       registry.address, "-bind", gossip_options.bind));
    assert_soon(node_sees(&registry, "web-1", RF_MEMBER_ALIVE));
    process_signal(old, SIGSTOP);

    options.addr = "10.0.0.2:80";
    options.on_state = keep_state;
    options.on_state_context = &last_state;
    struct regfast_registration *registration = registered(&options);
    struct pollfd changed = {.fd = regfast_registration_fd(registration), .events = POLLIN};
    while (regfast_registration_state(registration) != REGFAST_REGISTRATION_WAITING) {
        assert_int_equal(poll(&changed, 1, FIXTURE_SOON_MS), 1);
    }
    assert_soon(atomic_load(&last_state) ==
                REGFAST_REGISTRATION_WAITING); /* it is called a moment later */
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), -EEXIST);
    assert_true(node_sees_tag(&registry, "web-1", "addr", "10.0.0.1:80"));

    assert_eventually(node_sees_tag(&registry, "web-1", "addr", "10.0.0.2:80") ||
                      node_sees(&registry, "web-1", RF_MEMBER_FAILED));
    assert_true(node_sees(&registry, "web-1", RF_MEMBER_ALIVE)); /* the id was never vacant */
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_SOON_MS, nullptr, 0), 0);
    assert_soon(atomic_load(&last_state) ==
                REGFAST_REGISTRATION_JOINED); /* it is called a moment later */
    regfast_registration_free(registration);
    process_kill(old);
    node_kill(&witness);
    node_kill(&registry);
}

/* ---- weights beside a Go registry ---- */

/* A node with these tags; `seed` may be NULL. */
static struct node weighted_node(const char *name, const char *group, const char *replicas,
                                 const char *seed)
{
    const struct rf_gossip_tag tags[] = {{"group", group}, {"replicas", replicas}};
    struct rf_gossip_config *config = node_config(name);
    config->profile = RF_GOSSIP_LAN;
    config->tags = tags;
    config->tags_count = 2;
    config->seeds = &seed;
    config->seeds_count = seed != nullptr;
    return node_start(config);
}

static struct regfast_registration *joined(const struct node *seed, const char *id,
                                           uint32_t replicas)
{
    struct regfast_register_options options = options_for(seed->address);
    options.id = id;
    options.weight = replicas;
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    assert_int_equal(regfast_registration_state(registration), REGFAST_REGISTRATION_JOINED);
    return registration;
}

SCENARIO(a_weight_stays_10000_until_the_go_registry_has_gone)
{
    struct node go = weighted_node("go", RF_REGISTRY_GROUP, "10000", nullptr);
    struct regfast_registration *drains = joined(&go, "web_1", 0);
    struct regfast_registration *stays = joined(&go, "web_2", 10000);
    char error[REGFAST_ERROR_SIZE];
    assert_int_equal(regfast_set_weight(stays, 0, error, sizeof(error)), -EPERM);
    assert_contains(error, "weight 0: only 10000 is allowed while the Go registry 'go'");
    assert_int_equal(regfast_set_weight(stays, 10000, nullptr, 0), 0);

    assert_int_equal(regfast_drain_and_leave(drains, 100, 15000, nullptr, 0), 0);
    assert_soon(node_sees(&go, "web_1", RF_MEMBER_LEFT));
    assert_true(node_sees_tag(&go, "web_1", "replicas", "10000"));
    assert_int_equal(log_count("go", "node_update"), 0);

    node_leave(&go);
    assert_eventually(regfast_set_weight(stays, 5, nullptr, 0) == 0);
    regfast_registration_free(drains);
    regfast_registration_free(stays);
}

/* A registry calls the address of a member that has failed, and may reach its next process. */
SCENARIO(a_wrong_weight_is_refused_also_when_the_go_registry_calls_first)
{
    char silent[64];
    char bind[64];
    snprintf(silent, sizeof(silent), "%s:%u", fixture_host(), fixture_port());
    snprintf(bind, sizeof(bind), "%s:%u", fixture_host(), fixture_port());
    struct regfast_register_options options = options_for(silent);
    gossip_options.bind = bind;
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_set_weight(registration, 5, nullptr, 0), 0);
    struct node go = weighted_node("go", RF_REGISTRY_GROUP, "10000", bind);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0),
                     -EPERM);
    char error[REGFAST_ERROR_SIZE];
    assert_int_equal(regfast_set_healthy(registration, 0, error, sizeof(error)), -EPERM);
    assert_contains(error, "weight 5: only 10000");
    assert_int_equal(regfast_set_weight(registration, 10000, error, sizeof(error)), -EPERM);
    assert_contains(error, "weight 5: only 10000");
    assert_soon(regfast_registration_state(registration) == REGFAST_REGISTRATION_LEFT);
    assert_int_equal(node_members_count(&go), 1);
    assert_int_equal(regfast_drain_and_leave(registration, UINT32_MAX, 0, nullptr, 0),
                     0); /* it has nothing to finish */
    assert_int_equal(regfast_leave(registration, 0, nullptr, 0), 0);
    regfast_registration_free(registration);
    node_kill(&go);
}

static struct node registry_with_default(const char *placement)
{
    const struct rf_gossip_tag tags[] = {
        {"group", RF_REGISTRY_GROUP}, {"replicas", "10000"}, {RF_PLACEMENT_TAG, placement}};
    struct rf_gossip_config *config = node_config(placement);
    config->profile = RF_GOSSIP_LAN;
    config->tags = tags;
    config->tags_count = 3;
    return node_start(config);
}

SCENARIO(a_member_without_a_weight_sends_10000_once_a_go_registry_appears)
{
    struct node registry = registry_with_default("v2");
    struct regfast_registration *registration = joined(&registry, "web-1", 0);
    assert_eventually(node_sees_tag(&registry, "web-1", "group", "web"));
    assert_true(node_sees_tag(&registry, "web-1", "replicas", nullptr));
    struct node go = weighted_node("go", RF_REGISTRY_GROUP, "10000", registry.address);
    assert_eventually(node_sees_tag(&go, "web-1", "replicas", "10000"));
    regfast_registration_free(registration);
    node_kill(&go);
    node_kill(&registry);
}

SCENARIO(a_member_without_a_weight_sends_10000_only_if_it_votes_for_crc32)
{
    static const struct {
        const char *registry, *own, *replicas;
    } cases[] = {{"v2", nullptr, nullptr},
                 {"v2", "crc32", "10000"},
                 {"crc32", nullptr, "10000"},
                 {"crc32", "v2", nullptr}};
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        struct node registry = registry_with_default(cases[i].registry);
        struct node heavy = weighted_node("heavy", "web", "10000", registry.address);
        assert_soon(node_members_count(&registry) == 2);
        struct regfast_register_options options = options_for(registry.address);
        options.placement = cases[i].own;
        struct regfast_registration *registration = registered(&options);
        assert_eventually(node_sees_tag(&registry, "web-1", "group", "web"));
        assert_true(node_sees_tag(&registry, "web-1", "replicas", cases[i].replicas));
        assert_true(node_sees_tag(&registry, "web-1", "weight", nullptr));
        regfast_registration_free(registration);
        node_kill(&heavy);
        node_kill(&registry);
    }
}

SCENARIO(health_and_weight_do_not_change_each_other)
{
    struct node first = registry_with_default("crc32");
    struct regfast_register_options options = options_for(first.address);
    options.starts_unhealthy = 1;
    struct regfast_registration *registration = registered(&options);
    assert_eventually(node_sees_tag(&first, "web-1", "check", "failed"));
    assert_true(node_sees_tag(&first, "web-1", "replicas", "10000"));
    assert_int_equal(regfast_set_healthy(registration, 1, nullptr, 0), 0);
    assert_eventually(!node_sees_tag(&first, "web-1", "check", "failed"));
    assert_true(node_sees_tag(&first, "web-1", "replicas", "10000"));
    assert_int_equal(regfast_set_healthy(registration, 0, nullptr, 0), 0);
    assert_int_equal(regfast_set_weight(registration, 7, nullptr, 0), 0);
    assert_eventually(node_sees_tag(&first, "web-1", "replicas", "7"));
    assert_true(node_sees_tag(&first, "web-1", "check", "failed"));
    assert_int_equal(regfast_set_healthy(registration, 1, nullptr, 0), 0);
    assert_eventually(!node_sees_tag(&first, "web-1", "check", "failed"));
    assert_true(node_sees_tag(&first, "web-1", "replicas", "7"));
    assert_int_equal(regfast_set_healthy(nullptr, 0, nullptr, 0), -EINVAL);
    regfast_registration_free(registration);
    node_kill(&first);
}

SCENARIO(a_running_member_keeps_its_weight_when_a_go_registry_comes)
{
    struct node registry = node_start_at("registry", nullptr);
    struct regfast_registration *registration = joined(&registry, "web-1", 1000);
    struct node go = weighted_node("go", RF_REGISTRY_GROUP, "10000", registry.address);
    assert_eventually(regfast_set_weight(registration, 1000, nullptr, 0) == -EPERM);
    assert_int_equal(regfast_registration_wait(registration, 0, nullptr, 0), 0);
    assert_soon(node_sees_tag(&go, "web-1", "replicas", "1000"));
    regfast_registration_free(registration);
    node_kill(&go);
    node_kill(&registry);
}

/* ---- registries that are given by their address for clients ---- */

/* A registry with these addresses. */
static struct process *program_start(const char *name, const char *bind, const char *addr)
{
    return process_start(name,
                         ARGUMENTS(registry_program, "-id", name, "-bind", bind, "-addr", addr));
}

static void any_address(char text[64])
{
    snprintf(text, 64, "%s:%u", fixture_host(), fixture_port());
}

static void assert_joins(const char *registries)
{
    struct regfast_register_options options = options_for(registries);
    gossip_options.profile = "local"; /* which leaves soon */
    struct regfast_registration *registration = registered(&options);
    char error[REGFAST_ERROR_SIZE];
    if (regfast_registration_wait(registration, FIXTURE_SOON_MS, error, sizeof(error)) < 0) {
        fail_msg("%s: %s", registries, error);
    }
    (void)regfast_leave(registration, 15000, nullptr, 0);
    regfast_registration_free(registration);
}

SCENARIO(a_registry_may_be_given_by_either_of_its_addresses)
{
    char bind[64];
    char addr[64];
    any_address(bind);
    any_address(addr);
    struct process *registry = program_start("registry", bind, addr);
    assert_joins(addr);
    assert_joins(bind);
    process_kill(registry);
    /* The port for clients is asked first; here it is that of gossip, and the other way round. */
    snprintf(bind, sizeof(bind), "%s:9800", fixture_host());
    snprintf(addr, sizeof(addr), "%s:7370", fixture_host());
    registry = program_start("swapped", bind, addr);
    assert_joins(addr);
    assert_joins(bind);
    process_kill(registry);
    assert_soon(!fixture_is_listening(7370)); /* io_uring releases a listener after the exit */
    registry = program_start("usual", addr, bind);
    assert_joins(addr);
    assert_joins(bind);
    process_kill(registry);
}

SCENARIO(a_registry_that_is_late_and_then_moves_is_found_at_its_address_for_clients)
{
    char bind[64];
    char addr[64];
    any_address(bind);
    any_address(addr);
    struct regfast_register_options options = options_for(addr);
    gossip_options.profile = "local"; /* in which a death is soon seen */
    struct regfast_registration *registration = registered(&options);
    char error[REGFAST_ERROR_SIZE];
    assert_soon(regfast_registration_wait(registration, 0, error, sizeof(error)) == -ETIMEDOUT &&
                strstr(error, "Connection refused") != nullptr);
    assert_contains(error, addr);
    struct process *registry = program_start("registry", bind, addr);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    process_kill(registry);
    assert_eventually(regfast_registration_wait(registration, 0, nullptr, 0) == -ETIMEDOUT);
    any_address(bind);
    registry = program_start("moved", bind, addr);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_EVENTUALLY_MS, nullptr, 0), 0);
    regfast_registration_free(registration);
    process_kill(registry);
}

SCENARIO(a_registry_is_found_by_ipv6)
{
    char gossip[64];
    char addr[64];
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in6 loopback = {.sin6_family = AF_INET6, .sin6_addr = in6addr_loopback};
    bool has_ipv6 = fd >= 0 && bind(fd, (struct sockaddr *)&loopback, sizeof(loopback)) == 0;
    if (fd >= 0) {
        close(fd);
    }
    if (!has_ipv6) {
        skip_scenario("this machine has no IPv6");
    }
    snprintf(gossip, sizeof(gossip), "[::1]:%u", fixture_port_of_all());
    snprintf(addr, sizeof(addr), "[::1]:%u", fixture_port_of_all());
    struct process *registry = program_start("registry", gossip, addr);
    struct regfast_register_options options = options_for(addr);
    gossip_options.bind = "[::1]:0";
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_SOON_MS, nullptr, 0), 0);
    regfast_registration_free(registration);
    process_kill(registry);
}

/* Its gossip address is of no use elsewhere: the host at which it answered is. */
SCENARIO(a_registry_that_advertises_loopback_is_joined_where_it_answered)
{
    struct rf_address machine;
    if (rf_own_address(nullptr, true, &machine) == RF_OWN_LOOPBACK) {
        skip_scenario("this machine has no address but loopback");
    }
    char bind[RF_ADDRESS_TEXT_SIZE];
    char addr[RF_ADDRESS_TEXT_SIZE];
    char advertised[64];
    machine.port = fixture_port_of_all();
    rf_address_format(&machine, bind);
    snprintf(advertised, sizeof(advertised), "127.0.0.1:%u", (unsigned)machine.port);
    machine.port = fixture_port_of_all();
    rf_address_format(&machine, addr);
    struct process *registry =
        process_start("registry", ARGUMENTS(registry_program, "-id", "registry", "-bind", bind,
                                            "-bind-advertise", advertised, "-addr", addr));
    struct regfast_register_options options = options_for(addr);
    gossip_options.bind = ":0";
    struct regfast_registration *registration = registered(&options);
    assert_int_equal(regfast_registration_wait(registration, FIXTURE_SOON_MS, nullptr, 0), 0);
    regfast_registration_free(registration);
    process_kill(registry);
}

/* A program that is no registry: it says `banner`, or, if that is NULL, nothing at all. */
struct unknown_peer {
    int fd;
    const char *banner;
    pthread_t thread;
    char address[64];
};

static void *unknown_peer_run(void *context)
{
    const struct unknown_peer *unknown_peer = context;
    char request[4096];
    int fd;
    while ((fd = accept4(unknown_peer->fd, nullptr, nullptr, SOCK_CLOEXEC)) >= 0) {
        if (recv(fd, request, sizeof(request), 0) > 0) {
            (void)send(fd, unknown_peer->banner, strlen(unknown_peer->banner), MSG_NOSIGNAL);
        }
        close(fd);
    }
    return nullptr;
}

static void unknown_peer_start(struct unknown_peer *unknown_peer, const char *banner)
{
    uint16_t port = fixture_port();
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    assert_int_equal(inet_pton(AF_INET, fixture_host(), &address.sin_addr), 1);
    snprintf(unknown_peer->address, sizeof(unknown_peer->address), "%s:%u", fixture_host(), port);
    unknown_peer->banner = banner;
    unknown_peer->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(unknown_peer->fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(unknown_peer->fd, 16), 0);
    if (banner != nullptr) {
        assert_int_equal(
            pthread_create(&unknown_peer->thread, nullptr, unknown_peer_run, unknown_peer), 0);
    }
}

static void unknown_peer_end(struct unknown_peer *unknown_peer)
{
    (void)shutdown(unknown_peer->fd, SHUT_RDWR); /* ends accept */
    if (unknown_peer->banner != nullptr) {
        assert_int_equal(pthread_join(unknown_peer->thread, nullptr), 0);
    }
    close(unknown_peer->fd);
}

SCENARIO(a_port_of_another_program_is_named_with_what_would_be_right)
{
    static struct unknown_peer unknown_peers[3];
    unknown_peer_start(&unknown_peers[0], "HTTP/1.1 400 Bad Request\r\n\r\n");
    unknown_peer_start(&unknown_peers[1], "SSH-2.0-OpenSSH_9.2\r\n");
    unknown_peer_start(&unknown_peers[2], nullptr);
    for (size_t i = 0; i < 3; i++) {
        struct regfast_register_options options = options_for(unknown_peers[i].address);
        struct regfast_registration *registration = registered(&options);
        char error[REGFAST_ERROR_SIZE];
        assert_eventually(regfast_registration_wait(registration, 0, error, sizeof(error)) < 0 &&
                          strstr(error, "is the port right? by default a registry has 7370 for "
                                        "gossip and 9800 for clients") != nullptr);
        assert_contains(error, unknown_peers[i].address);
        regfast_registration_free(registration);
    }

    /* They keep nobody from joining a registry that is named beside them. */
    char bind[64];
    char addr[64];
    char registries[512];
    any_address(bind);
    any_address(addr);
    struct process *registry = program_start("registry", bind, addr);
    snprintf(registries, sizeof(registries), "%s,%s,%s,%s:1,%s", unknown_peers[0].address,
             unknown_peers[1].address, unknown_peers[2].address, fixture_host(), addr);
    assert_joins(registries);
    process_kill(registry);
    for (size_t i = 0; i < 3; i++) {
        unknown_peer_end(&unknown_peers[i]);
    }
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: %s REGISTRY REGFAST\n", argv[0]);
        return 2;
    }
    registry_program = argv[1];
    regfast_program = argv[2];
    const struct CMUnitTest tests[] = {
        scenario_test(a_registered_service_is_a_member_with_its_tags_until_it_leaves),
        scenario_test(a_member_without_a_weight_omits_replicas),
        scenario_test(a_registration_outlives_registries_that_are_down),
        scenario_test(a_weight_that_changes_is_told_to_all_and_to_those_that_come_later),
        scenario_test(who_has_no_weight_for_a_while_can_take_it_back),
        scenario_test(who_has_never_joined_has_left_at_once),
        scenario_test(who_drains_has_no_weight_for_a_while_and_then_leaves),
        scenario_test(an_addr_without_a_host_gets_the_machines_address),
        scenario_test(a_service_with_key_and_label_is_a_member_of_a_sealed_cluster),
        scenario_test(a_service_with_another_key_or_label_is_kept_out_and_told_why),
        scenario_test(wrong_options_are_refused_by_name),
        scenario_test(no_registration_is_refused),
        scenario_test(options_of_a_newer_program_are_taken_unless_they_ask_for_more),
        scenario_test(a_bind_address_in_use_is_named),
        scenario_test(a_service_that_was_killed_is_registered_again_on_another_port_at_once),
        scenario_test(a_worker_that_outlives_its_service_does_not_keep_the_name),
        scenario_test(
            a_service_whose_old_location_is_silent_waits_for_its_id_and_has_it_when_that_is_dead),
        scenario_test(a_weight_stays_10000_until_the_go_registry_has_gone),
        scenario_test(a_wrong_weight_is_refused_also_when_the_go_registry_calls_first),
        scenario_test(a_member_without_a_weight_sends_10000_once_a_go_registry_appears),
        scenario_test(a_member_without_a_weight_sends_10000_only_if_it_votes_for_crc32),
        scenario_test(a_running_member_keeps_its_weight_when_a_go_registry_comes),
        scenario_test(health_and_weight_do_not_change_each_other),
        scenario_test(a_registry_may_be_given_by_either_of_its_addresses),
        scenario_test(a_registry_that_is_late_and_then_moves_is_found_at_its_address_for_clients),
        scenario_test(a_registry_is_found_by_ipv6),
        scenario_test(a_registry_that_advertises_loopback_is_joined_where_it_answered),
        scenario_test(a_port_of_another_program_is_named_with_what_would_be_right),
    };
    const int failures_count = cmocka_run_group_tests(tests, nullptr, nullptr);
    return failures_count == 0 && has_skipped ? 77 : failures_count;
}
