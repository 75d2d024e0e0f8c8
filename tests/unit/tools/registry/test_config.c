/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "tools/registry/config.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

constexpr int ARGS_MAX = 16;

/* Reads "registry" and the given arguments, up to NULL. */
static int parse(struct rf_registry_config *config, struct rf_error *err, ...)
{
    static char *argv[ARGS_MAX + 2];
    int argc = 0;
    va_list args;
    argv[argc++] = (char *)"registry";
    va_start(args, err);
    for (char *arg = va_arg(args, char *); arg != nullptr; arg = va_arg(args, char *)) {
        assert_true(argc <= ARGS_MAX);
        argv[argc++] = arg;
    }
    va_end(args);
    argv[argc] = nullptr;
    err->text[0] = '\0';
    return rf_registry_config_init(config, argc, argv, err);
}

static void config_has_defaults(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, nullptr), 0);
    assert_string_equal(config.gossip.bind, "127.0.0.1:7370");
    assert_string_equal(config.server.addr, "127.0.0.1:9800");
    assert_null(config.gossip.advertise);
    assert_null(config.advertise);
    assert_int_equal(config.gossip.seeds_count, 0);
    assert_int_equal(config.server.io, RF_IO_AUTO);
    assert_int_equal(config.server.workers, 0);
    assert_int_equal(config.server.busy_poll_us, RF_BUSY_POLL_ADAPTIVE);
    assert_int_equal(config.server.connections_max, RF_CONNECTIONS_MAX_DEFAULT);
    assert_int_equal(config.server.buffers_size_max, RF_BUFFERS_SIZE_MAX_DEFAULT);
    assert_int_equal(config.server.detect_timeout_ms, 0);
    assert_int_equal(config.server.stall_timeout_ms, RF_STALL_TIMEOUT_MS_DEFAULT);
    assert_int_equal(config.server.idle_timeout_ms, 0);
    assert_int_equal(config.spec.placement, RF_PLACEMENT_V2);
    assert_int_equal(config.log_level, RF_LOG_INFO);
    /* HOST-PORT, of what a node's name may have only */
    const size_t size = strlen(config.gossip.name);
    assert_true(size > strlen("-7370") && size <= RF_GOSSIP_OWN_NAME_SIZE_MAX);
    assert_string_equal(config.gossip.name + size - strlen("-7370"), "-7370");
    assert_int_equal(strspn(config.gossip.name,
                            "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                            "0123456789.-"),
                     size);
    rf_registry_config_fini(&config);
}

static void config_takes_one_or_two_dashes_and_both_forms_of_value(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, "-id", "r1", "--bind=127.0.0.1:7001", "-addr=:9001",
                           "--advertise", "10.1.2.3:9001", "-bind-advertise=10.1.2.3:7001",
                           "--registries", "10.0.0.1:7370,r2:7000", nullptr),
                     0);
    assert_string_equal(config.gossip.name, "r1");
    assert_string_equal(config.gossip.bind, "127.0.0.1:7001");
    assert_string_equal(config.server.addr, ":9001");
    assert_string_equal(config.advertise, "10.1.2.3:9001");
    assert_string_equal(config.gossip.advertise, "10.1.2.3:7001");
    assert_int_equal(config.gossip.seeds_count, 2);
    assert_string_equal(config.gossip.seeds[0], "10.0.0.1:7370");
    assert_string_equal(config.gossip.seeds[1], "r2:7000");
    rf_registry_config_fini(&config);

    assert_int_equal(parse(&config, &err, "-io", "epoll", "-workers=3", "-placement", "crc32",
                           "-log-level=debug", nullptr),
                     0);
    assert_int_equal(config.server.io, RF_IO_EPOLL);
    assert_int_equal(config.server.workers, 3);
    assert_int_equal(config.spec.placement, RF_PLACEMENT_CRC32);
    assert_int_equal(config.log_level, RF_LOG_DEBUG);
    rf_registry_config_fini(&config);
}

static void config_takes_empty_addresses_as_not_given(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, "-bind=", "-registries=", "-advertise", "",
                           "-bind-advertise=", nullptr),
                     0);
    assert_string_equal(config.gossip.bind, "127.0.0.1:7370");
    assert_null(config.gossip.advertise);
    assert_null(config.advertise);
    assert_int_equal(config.gossip.seeds_count, 0);
    rf_registry_config_fini(&config);

    assert_int_equal(parse(&config, &err, "-registries=,", nullptr), 0);
    assert_int_equal(config.gossip.seeds_count, 0);
    rf_registry_config_fini(&config);

    assert_int_equal(parse(&config, &err, "-registries=,a:1,,b:2,", nullptr), 0);
    assert_int_equal(config.gossip.seeds_count, 2);
    assert_string_equal(config.gossip.seeds[0], "a:1");
    assert_string_equal(config.gossip.seeds[1], "b:2");
    rf_registry_config_fini(&config);

    assert_int_equal(parse(&config, &err, "-addr=", nullptr), -EINVAL);
    assert_int_equal(parse(&config, &err, "-registries=", "a:1", nullptr), -EINVAL);
}

static void config_takes_any_printable_id(void **)
{
    static const char *const ids[] = {"app_registry_1", "a b/c:d@\"e\"", "größe"};
    for (size_t i = 0; i < RF_COUNTOF(ids); i++) {
        struct rf_registry_config config;
        struct rf_error err;
        assert_int_equal(parse(&config, &err, "-id", ids[i], nullptr), 0);
        assert_string_equal(config.gossip.name, ids[i]);
        rf_registry_config_fini(&config);
    }
}

static void config_limits_of_the_server_are_options(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, "-busy-poll", "50us", "-max-connections", "7",
                           "-max-buffer-memory", "16MiB", "-stall-timeout=2ms", nullptr),
                     0);
    assert_int_equal(config.server.busy_poll_us, 50);
    assert_int_equal(config.server.connections_max, 7);
    assert_int_equal(config.server.buffers_size_max, 16 << 20);
    assert_int_equal(config.server.stall_timeout_ms, 2);
    rf_registry_config_fini(&config);

    assert_int_equal(parse(&config, &err, "-busy-poll", "often", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "-busy-poll"));
    assert_non_null(strstr(err.text, "often"));
    assert_int_equal(parse(&config, &err, "-max-connections", "0", nullptr), -EINVAL);
    assert_int_equal(parse(&config, &err, "-stall-timeout", "0", nullptr), -EINVAL);
    assert_int_equal(parse(&config, &err, "-stall-timeout", "86400001ms", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "1ms..24h"));
}

static void config_errors_name_the_option_and_what_is_allowed(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, "-bogus", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "bogus"));
    assert_int_equal(parse(&config, &err, "-io", "kqueue", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "kqueue"));
    assert_non_null(strstr(err.text, "epoll"));
    assert_int_equal(parse(&config, &err, "-workers", "257", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "256"));
    assert_int_equal(parse(&config, &err, "-workers", "-1", nullptr), -EINVAL);
    assert_int_equal(parse(&config, &err, "-bind", "1.2.3.4:99999", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "99999"));
    assert_int_equal(parse(&config, &err, "-addr", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "addr"));
    assert_int_equal(parse(&config, &err, "serve", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "serve"));
    assert_int_equal(parse(&config, &err, "-registries", "a:1,,b:0", nullptr), -EINVAL);

    char name[RF_GOSSIP_OWN_NAME_SIZE_MAX + 2];
    memset(name, 'a', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    assert_int_equal(parse(&config, &err, "-id", name, nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "129"));
    assert_int_equal(parse(&config, &err, "-id", "a\xff", nullptr), -EINVAL);
    assert_non_null(strstr(err.text, "-id: node name 'a\\xff': only printable"));
}

/* Otherwise the error would only be that the port is in use. */
static void config_refuses_one_port_for_gossip_and_clients(void **)
{
    static const struct {
        const char *bind;
        const char *addr;
        int code;
    } cases[] = {
        {":7000", ":7000", -EINVAL},
        {"127.0.0.1:7000", ":7000", -EINVAL},
        {"[::]:7000", "127.0.0.1:7000", -EINVAL},
        {"127.0.0.1:9800", "127.0.0.1", -EINVAL},
        {"127.0.0.1:7000", "127.0.0.2:7000", 0},
        {"0.0.0.0:7000", "[::1]:7000", 0},
        {"127.0.0.1:0", "127.0.0.1:0", 0},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        struct rf_registry_config config;
        struct rf_error err;
        assert_int_equal(
            parse(&config, &err, "-bind", cases[i].bind, "-addr", cases[i].addr, nullptr),
            cases[i].code);
        if (cases[i].code == 0) {
            rf_registry_config_fini(&config);
        } else {
            assert_non_null(strstr(err.text, "-bind and -addr both have port"));
        }
    }
}

static void config_refuses_more_registries_than_the_limit(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    char list[(RF_GOSSIP_SEEDS_MAX + 1) * sizeof("a:1")] = "a:1";
    for (int i = 1; i < RF_GOSSIP_SEEDS_MAX; i++) {
        strcat(list, ",a:1");
    }
    assert_int_equal(parse(&config, &err, "-registries", list, nullptr), 0);
    assert_int_equal(config.gossip.seeds_count, RF_GOSSIP_SEEDS_MAX);
    rf_registry_config_fini(&config);
    strcat(list, ",a:1");
    assert_int_equal(parse(&config, &err, "-registries", list, nullptr), RF_ELIMIT);
}

static void config_help_and_version_need_nothing_else(void **)
{
    struct rf_registry_config config;
    struct rf_error err;
    assert_int_equal(parse(&config, &err, "--help", nullptr), 0);
    assert_true(config.help);
    assert_int_equal(parse(&config, &err, "help", nullptr), 0);
    assert_true(config.help);
    assert_int_equal(parse(&config, &err, "-h", nullptr), 0);
    assert_true(config.help);
    assert_int_equal(parse(&config, &err, "--help-all", nullptr), 0);
    assert_false(config.help);
    assert_true(config.help_all);
    assert_int_equal(parse(&config, &err, "-version", nullptr), 0);
    assert_true(config.version);
}

static void advertised_address_is_made_of_advertise_addr_and_the_bound_port(void **)
{
    static const struct {
        const char *addr;
        const char *advertise;
        const char *text;
    } cases[] = {
        {"127.0.0.1:9801", nullptr, "127.0.0.1:9801"},
        {"127.0.0.1:0", nullptr, "127.0.0.1:4321"},
        {"127.0.0.1:0", "example.org:80", "example.org:80"},
        {":0", "example.org", "example.org:4321"},
        {"[::1]:9801", nullptr, "[::1]:9801"},
        {":9800", nullptr, ":9800"}, /* gossip puts the host's address there */
        {"[::]:0", nullptr, "[::]:4321"},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        const struct rf_registry_config config = {.server.addr = cases[i].addr,
                                                  .advertise = cases[i].advertise};
        char text[RF_REGISTRY_ADDRESS_SIZE];
        struct rf_error err;
        assert_int_equal(rf_registry_config_advertised(&config, 4321, text, &err), 0);
        assert_string_equal(text, cases[i].text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(config_has_defaults),
        cmocka_unit_test(config_takes_one_or_two_dashes_and_both_forms_of_value),
        cmocka_unit_test(config_takes_empty_addresses_as_not_given),
        cmocka_unit_test(config_takes_any_printable_id),
        cmocka_unit_test(config_limits_of_the_server_are_options),
        cmocka_unit_test(config_errors_name_the_option_and_what_is_allowed),
        cmocka_unit_test(config_refuses_one_port_for_gossip_and_clients),
        cmocka_unit_test(config_refuses_more_registries_than_the_limit),
        cmocka_unit_test(config_help_and_version_need_nothing_else),
        cmocka_unit_test(advertised_address_is_made_of_advertise_addr_and_the_bound_port),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
