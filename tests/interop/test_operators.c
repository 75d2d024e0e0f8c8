/* SPDX-License-Identifier: MIT
 *
 * test_operators.c - Operator actions in a cluster of regfast nodes and Serf agents: force-leave
 * and name conflicts. Arguments: the programs registry and regfast.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fixture.h"
#include "gossip/serf/serf.h"
#include "nodes.h"

/* Some probes, 4 to 24 s of suspicion, and propagation; the rest is slack for a busy host. */
constexpr int FAILURE_MS = 90000;

static const char *registry_program;
static const char *regfast_program;

static struct agent agent_at(const char *name, const char *seed)
{
    char join[96];
    snprintf(join, sizeof(join), "-join=%s", seed);
    return agent_start(name, ARGUMENTS(join));
}

/* LAN on both sides: each message is sent four times, which in clusters of three misses nobody. */
static struct node node_at(const char *name, const char *seed)
{
    struct rf_gossip_config *config = node_config(name);
    config->profile = RF_GOSSIP_LAN;
    config->seeds = &seed;
    config->seeds_count = seed == nullptr ? 0 : 1;
    return node_start(config);
}

/* ---- force-leave ---- */

static enum rf_member_state force_leave(const struct node *node, const char *name)
{
    struct rf_gossip_force_leave_result removed = {};
    struct rf_error err = {};
    if (rf_gossip_force_leave(node->gossip, name, false, &removed, &err) < 0) {
        fail_msg("%s", err.text);
    }
    assert_true(removed.is_known);
    return removed.state;
}

static void force_leave_and_prune(const struct node *node, const char *name)
{
    struct rf_gossip_force_leave_result removed = {.is_known = true};
    struct rf_error err = {};
    if (rf_gossip_force_leave(node->gossip, name, true, &removed, &err) < 0) {
        fail_msg("%s", err.text);
    }
    assert_false(removed.is_known);
}

SCENARIO(an_agent_that_failed_and_is_removed_here_has_left_everywhere)
{
    struct node node = node_at("node", nullptr);
    struct agent witness = agent_at("witness", node.address);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(agent_sees(&witness, "agent", "alive"));
    agent_kill(&agent);
    assert_within_ms(FAILURE_MS, agent_sees(&witness, "agent", "failed"));
    assert_soon(node_sees(&node, "agent", RF_MEMBER_FAILED));
    assert_int_equal(force_leave(&node, "agent"), RF_MEMBER_LEFT);
    assert_soon(agent_sees(&witness, "agent", "left"));

    /* Each push/pull makes its time older for the agent, and none of ours follows. */
    for (int i = 0; i < 5; i++) {
        free(agent_run(&witness, ARGUMENTS("join", node.address)));
    }
    force_leave_and_prune(&node, "agent");
    assert_soon(!agent_sees(&witness, "agent", nullptr));
    free(agent_run(&witness, ARGUMENTS("join", node.address)));
    sleep_ms(1000);
    assert_false(agent_sees(&witness, "agent", nullptr)); /* nobody brings it back */
    assert_int_equal(node_members_count(&node), 2);
    node_kill(&node);
}

SCENARIO(a_failed_agent_that_is_pruned_here_is_gone_everywhere_in_one_step)
{
    struct node node = node_at("node", nullptr);
    struct agent witness = agent_at("witness", node.address);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(agent_sees(&witness, "agent", "alive"));
    agent_kill(&agent);
    assert_within_ms(FAILURE_MS, agent_sees(&witness, "agent", "failed"));
    assert_soon(node_sees(&node, "agent", RF_MEMBER_FAILED));
    force_leave_and_prune(&node, "agent");
    assert_soon(!agent_sees(&witness, "agent", nullptr));
    agent_restart(&agent, ARGUMENTS("-join", witness.address));
    assert_soon(agent_sees(&witness, "agent", "alive")); /* and may come back */
    assert_soon(node_sees(&node, "agent", RF_MEMBER_ALIVE));
    node_kill(&node);
}

SCENARIO(our_node_that_failed_is_forced_out_and_pruned_by_an_agent)
{
    struct node node = node_at("node", nullptr);
    struct node gone = node_at("gone", node.address);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(agent_sees(&agent, "gone", "alive"));
    node_kill(&gone);
    assert_within_ms(FAILURE_MS, agent_sees(&agent, "gone", "failed"));
    assert_soon(node_sees(&node, "gone", RF_MEMBER_FAILED));
    free(agent_run(&agent, ARGUMENTS("force-leave", "gone")));
    assert_soon(node_sees(&node, "gone", RF_MEMBER_LEFT));
    free(agent_run(&agent, ARGUMENTS("force-leave", "-prune", "gone")));
    assert_soon(node_members_count(&node) == 2);
    node_kill(&node);
}

SCENARIO(who_lives_refutes_that_it_has_left)
{
    struct node node = node_at("node", nullptr);
    struct agent agent = agent_at("agent", node.address);
    struct agent witness = agent_at("witness", node.address);
    assert_soon(agent_sees(&witness, "agent", "alive"));
    assert_int_equal(force_leave(&node, "agent"), RF_MEMBER_ALIVE);
    assert_soon(agent_sees(&witness, "agent", "alive"));

    free(agent_run(&agent, ARGUMENTS("force-leave", "node")));
    assert_soon(agent_sees(&agent, "node", "alive"));
    assert_soon(agent_sees(&witness, "node", "alive"));
    struct rf_serf_stats stats;
    assert_int_equal(rf_gossip_get_serf_stats(node.gossip, &stats), 0);
    assert_int_equal(stats.refuted_leaves, 1);
    node_kill(&node);
}

SCENARIO(a_rejected_force_leave_is_said)
{
    struct node node = node_at("node", nullptr);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(node_sees(&node, "agent", RF_MEMBER_ALIVE));
    struct rf_gossip_force_leave_result removed;
    struct rf_error err = {};
    assert_int_equal(rf_gossip_force_leave(node.gossip, "nobody", false, &removed, &err),
                     RF_ENOTFOUND);
    assert_string_equal(err.text, "no member 'nobody'");
    assert_int_equal(rf_gossip_force_leave(node.gossip, "node", false, &removed, &err), -EINVAL);
    assert_int_equal(rf_gossip_force_leave(node.gossip, "agent", true, &removed, &err), -EINVAL);
    assert_int_equal(rf_gossip_force_leave(node.gossip, "", true, &removed, &err), RF_ENOTFOUND);
    assert_true(agent_sees(&agent, "agent", "alive"));
    /* And what an agent says of a name that nobody has changes nothing. */
    free(agent_run(&agent, ARGUMENTS("force-leave", "nobody")));
    sleep_ms(1000);
    assert_int_equal(node_members_count(&node), 2);
    assert_int_equal(rf_gossip_leave(node.gossip, 15000), 0);
    assert_int_equal(rf_gossip_force_leave(node.gossip, "agent", false, &removed, &err),
                     -ESHUTDOWN);
    node_kill(&node);
}

/* ---- network coordinates ---- */

static bool agent_tells_rtt(const struct agent *agent, const char *a, const char *b)
{
    char rpc[96];
    char *output = nullptr;
    snprintf(rpc, sizeof(rpc), "-rpc-addr=%s", agent->rpc);
    int status = run(10000, &output, ARGUMENTS("serf", "rtt", rpc, a, b));
    double ms = -1;
    const char *number = status == 0 ? strstr(output, "rtt: ") : nullptr;
    bool is_told = number != nullptr && sscanf(number, "rtt: %lf ms", &ms) == 1;
    if (is_told && !(ms > 0 && ms < 1000)) {
        fail_msg("%s", output);
    }
    free(output);
    return is_told;
}

static struct rf_swim_stats swim_stats(const struct node *node)
{
    struct rf_serf_stats stats;
    assert_int_equal(rf_gossip_get_serf_stats(node->gossip, &stats), 0);
    return stats.swim;
}

/* Agents send coordinates in their acks, and our node sends none. */
SCENARIO(agents_with_coordinates_accept_our_acks_and_we_accept_theirs)
{
    struct node node = node_at("node", nullptr);
    struct agent one = agent_at("one", node.address);
    struct agent two = agent_at("two", node.address);
    assert_eventually(agent_tells_rtt(&one, "one", "two"));
    assert_eventually(agent_tells_rtt(&two, "one", "two"));
    /* Probes go round robin, once a second: meanwhile everybody has probed everybody. */
    assert_eventually(swim_stats(&node).probes >= 8);
    assert_int_equal(swim_stats(&node).probes_failed, 0);
    assert_false(agent_tells_rtt(&one, "one", "node"));
    assert_true(agent_sees(&one, "node", "alive") && agent_sees(&two, "node", "alive"));
    assert_int_equal(agent_warnings_count(&one) + agent_warnings_count(&two), 0);
    node_kill(&node);
}

/* ---- names ---- */

SCENARIO(an_agent_that_takes_our_nodes_name_gives_up)
{
    struct node node = node_at("node", nullptr);
    struct node owner = node_at("owner", node.address);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(agent_sees(&agent, "owner", "alive"));
    char join[96];
    snprintf(join, sizeof(join), "-join=%s", node.address);
    char bind[96];
    char rpc[96];
    snprintf(bind, sizeof(bind), "-bind=%s:%u", fixture_host(), fixture_port());
    snprintf(rpc, sizeof(rpc), "-rpc-addr=%s:%u", fixture_host(), fixture_port());
    struct process *impostor =
        process_start("impostor", ARGUMENTS("serf", "agent", "-node=owner", bind, rpc, join));
    assert_eventually(log_count("impostor", "minority in name conflict resolution") > 0);
    assert_false(node_status(&owner).name_lost);
    assert_true(agent_sees(&agent, "owner", "alive"));
    assert_true(node_sees(&node, "owner", RF_MEMBER_ALIVE));
    process_kill(impostor);
    node_kill(&owner);
    node_kill(&node);
}

/* It gets no votes. It tells no age either, so it counts as the younger, although it is older. */
SCENARIO(an_agent_and_nobody_else_with_our_nodes_name_gives_up)
{
    struct agent agent = agent_start("twin", NO_ARGUMENTS);
    struct node node = node_at("twin", agent.address);
    assert_eventually(log_count("twin", "minority in name conflict resolution") > 0);
    sleep_ms(3000); /* our node would have ended by now, too */
    assert_false(node_status(&node).name_lost);
    node_kill(&node);
}

SCENARIO(of_two_nodes_of_ours_with_one_name_the_newcomer_gives_up)
{
    struct node node = node_at("node", nullptr);
    struct node owner = node_at("owner", node.address);
    struct agent agent = agent_at("agent", node.address);
    assert_soon(agent_sees(&agent, "owner", "alive"));
    struct node impostor = node_at("owner", agent.address);
    assert_eventually(node_status(&impostor).name_lost);
    assert_false(node_status(&owner).name_lost);
    assert_true(agent_sees(&agent, "owner", "alive"));
    assert_true(node_sees(&node, "owner", RF_MEMBER_ALIVE));
    node_kill(&impostor);
    node_kill(&owner);
    node_kill(&node);
}

/* ---- relays ---- */

static struct rf_serf_stats stats_of(const struct node *node)
{
    struct rf_serf_stats stats = {};
    assert_int_equal(rf_gossip_get_serf_stats(node->gossip, &stats), 0);
    return stats;
}

SCENARIO(answers_are_relayed_by_agents_through_us_and_by_us_through_agents)
{
    struct node node = node_at("node", nullptr);
    struct node other = node_at("other", node.address);
    struct agent one = agent_at("one", node.address);
    struct agent two = agent_at("two", node.address);
    assert_soon(agent_members_count(&one, "alive") == 4);
    assert_soon(agent_members_count(&two, "alive") == 4);
    assert_soon(node_members_count(&other) == 4);
    /* Of four members each answers straight and through the three others, whoever asks among them:
     * three relays a query for each of us. They are drawn in 12 draws of four, which leaves one out
     * in 3 % of cases, so it takes a few queries to be sure of most of them. */
    char *output;
    for (int i = 0; i < 3; i++) {
        output = agent_run(&one, ARGUMENTS("query", "-relay-factor=3", "whatever", "payload"));
        assert_contains(output, "Total Acks: 4");
        free(output);
    }
    assert_soon(stats_of(&node).relays_received >= 5);
    assert_soon(stats_of(&other).relays_received >= 5);
    output = agent_run(&two, ARGUMENTS("query", "-relay-factor=4", "whatever", "payload"));
    assert_contains(output, "Total Acks: 4"); /* relayed by nobody: it takes five members */
    free(output);
    assert_int_equal(stats_of(&node).serf_dropped_malformed, 0);
    assert_int_equal(stats_of(&other).serf_dropped_malformed, 0);
    assert_int_equal(agent_warnings_count(&one) + agent_warnings_count(&two), 0);
    node_kill(&other);
    node_kill(&node);
}

/* ---- the programs ---- */

static void assert_regfast(const char *admin, int status, const char *text,
                           const char *const *arguments)
{
    const char *all[FIXTURE_ARGUMENTS_MAX] = {regfast_program, "-admin", admin};
    size_t count = 3;
    for (; *arguments != nullptr; arguments++) {
        all[count++] = *arguments;
    }
    char *output = nullptr;
    int got = run(30000, &output, all);
    if (got != status) {
        fail_msg("regfast %s: exit status %d, wanted %d: %s", all[3], got, status, output);
    }
    assert_contains(output, text);
    free(output);
}

SCENARIO(regfast_removes_through_the_admin_socket)
{
    char admin[FIXTURE_TEXT_SIZE];
    char bind[64];
    char addr[64];
    snprintf(admin, sizeof(admin), "%s", fixture_path("admin.sock"));
    snprintf(bind, sizeof(bind), "%s:%u", fixture_host(), fixture_port());
    snprintf(addr, sizeof(addr), "%s:0", fixture_host());
    assert_regfast(admin, 4, "no registry serves it", ARGUMENTS("force-leave", "agent"));
    struct process *registry =
        process_start("registry", ARGUMENTS(registry_program, "-id", "registry", "-bind", bind,
                                            "-addr", addr, "-workers", "1", "-admin", admin));
    assert_soon(log_count("registry", " started ") == 1);
    struct agent agent = agent_at("agent", bind);
    struct agent witness = agent_at("witness", bind);
    assert_soon(agent_sees(&agent, "witness", "alive"));
    assert_regfast(admin, 1, "member 'agent' is alive; stop its process instead",
                   ARGUMENTS("force-leave", "agent"));
    assert_regfast(admin, 2, "member 'agent' is alive",
                   ARGUMENTS("force-leave", "--prune", "agent"));
    assert_regfast(admin, 3, "no member 'nobody'", ARGUMENTS("force-leave", "nobody"));
    assert_regfast(admin, 0, "nobody\tremoved\n", ARGUMENTS("force-leave", "-prune", "nobody"));

    agent_kill(&agent);
    assert_within_ms(FAILURE_MS, log_count("registry", "node_failed name='agent'") == 1);
    assert_regfast(admin, 0, "agent\tleft\n", ARGUMENTS("force-leave", "agent"));
    assert_soon(agent_sees(&witness, "agent", "left"));
    assert_regfast(admin, 0, "{\"name\":\"agent\",\"state\":\"removed\"}",
                   ARGUMENTS("force-leave", "agent", "--prune", "--json"));
    assert_soon(!agent_sees(&witness, "agent", nullptr));
    process_signal(registry, 15);
    assert_int_equal(process_wait(registry, 20000), 0);
    assert_int_not_equal(access(admin, F_OK), 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest forgetting[] = {
        scenario_test(an_agent_that_failed_and_is_removed_here_has_left_everywhere),
        scenario_test(a_failed_agent_that_is_pruned_here_is_gone_everywhere_in_one_step),
        scenario_test(our_node_that_failed_is_forced_out_and_pruned_by_an_agent),
        scenario_test(who_lives_refutes_that_it_has_left),
        scenario_test(a_rejected_force_leave_is_said),
    };
    const struct CMUnitTest rest[] = {
        scenario_test(agents_with_coordinates_accept_our_acks_and_we_accept_theirs),
        scenario_test(an_agent_that_takes_our_nodes_name_gives_up),
        scenario_test(an_agent_and_nobody_else_with_our_nodes_name_gives_up),
        scenario_test(of_two_nodes_of_ours_with_one_name_the_newcomer_gives_up),
        scenario_test(answers_are_relayed_by_agents_through_us_and_by_us_through_agents),
        scenario_test(regfast_removes_through_the_admin_socket),
    };
    fixture_need_serf();
    if (argc != 4) {
        fprintf(stderr, "usage: test_operators forget|rest REGISTRY REGCTL\n");
        return 2;
    }
    registry_program = argv[2];
    regfast_program = argv[3];
    return strcmp(argv[1], "forget") == 0 ? cmocka_run_group_tests(forgetting, nullptr, nullptr)
                                          : cmocka_run_group_tests(rest, nullptr, nullptr);
}
