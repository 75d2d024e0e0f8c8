/* SPDX-License-Identifier: MIT
 *
 * The only registry is restarted as a service manager does it, without -data-dir: its services come
 * back by themselves. Arguments: the programs registry and regfast.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fixture.h"

static const char *registry_program;
static const char *regfast_program;
static char bind_address[64]; /* of the registry: gossip */
static char addr[64];         /* for clients */

static struct process *registry_start(const char *gossip_option)
{
    return process_start("registry",
                         ARGUMENTS(registry_program, "-id", "registry", "-bind", bind_address,
                                   "-addr", addr, "-gossip-option", gossip_option));
}

static struct process *service_start(const char *id)
{
    char own[64];
    snprintf(own, sizeof(own), "%s:0", fixture_host());
    return process_start(id, ARGUMENTS(regfast_program, "register", "-check", "none", "-group",
                                       "web", "-id", id, "-addr", "10.0.0.1:80", "-bind", own,
                                       "-registries", bind_address));
}

static size_t services_count(void)
{
    char *output = nullptr;
    size_t count = 0;
    (void)run(20000, &output, ARGUMENTS(regfast_program, "-s", addr, "members", "web"));
    for (const char *at = output; (at = strstr(at, "alive")) != nullptr; at++) {
        count++;
    }
    free(output);
    return count;
}

static void locations_choose(void)
{
    snprintf(bind_address, sizeof(bind_address), "%s:%u", fixture_host(), fixture_port());
    snprintf(addr, sizeof(addr), "%s:%u", fixture_host(), fixture_port());
}

SCENARIO(services_are_back_soon_after_a_restart_that_took_long)
{
    locations_choose();
    struct process *registry = registry_start("leave-propagate=8s");
    (void)service_start("web-1");
    (void)service_start("web-2");
    assert_soon(services_count() == 2);
    process_signal(registry, SIGTERM);
    assert_int_equal(process_wait(registry, 30000), 0);
    (void)registry_start("leave-propagate=8s");
    assert_soon(services_count() == 2);
}

/* It lets them join, and is gone without a further word. */
SCENARIO(services_that_joined_a_registry_while_it_left_are_there_after_its_restart)
{
    locations_choose();
    struct process *registry = registry_start("leave-propagate=4s");
    struct process *early = service_start("early"); /* else the registry would leave at once */
    assert_soon(services_count() == 1);
    process_signal(registry, SIGTERM);
    assert_soon(log_count("registry", "leaving") > 0);
    sleep_ms(1000); /* its word that it leaves has spread */
    process_kill(early);
    (void)service_start("web-1");
    (void)service_start("web-2");
    assert_int_equal(process_wait(registry, 30000), 0);
    (void)registry_start("leave-propagate=4s");
    assert_soon(services_count() == 2);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        scenario_test(services_are_back_soon_after_a_restart_that_took_long),
        scenario_test(services_that_joined_a_registry_while_it_left_are_there_after_its_restart),
    };
    if (argc != 3) {
        fprintf(stderr, "usage: %s REGISTRY REGFAST\n", argv[0]);
        return 2;
    }
    registry_program = argv[1];
    regfast_program = argv[2];
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
