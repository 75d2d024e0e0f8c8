/* SPDX-License-Identifier: MIT
 *
 * main.c - the program behind regfast bench. tools/regfast/bench.c starts it with the name of the
 * benchmark as its first argument.
 */
#include "bench/command/command.h"

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/fixture/fake_members.h"
#include "bench/fixture/idle_memory.h"
#include "bench/fixture/process.h"
#include "bench/load/interrupt.h"
#include "bench/load/schedule.h"
#include "bench/local/local.h"
#include "bench/report/environment.h"
#include "bench/ring/ring.h"
#include "bench/scale/results.h"
#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/wire/wire.h"
#include "tools/common/options.h"
#include "tools/common/standard_fds.h"

/* Scopes of options. */
constexpr int LOAD = 1;
constexpr int CEILING = 2;
constexpr int COMPARE = 4;
constexpr int RESPOND = 8;
constexpr int MEMBERS = 16;
constexpr int LOOKUPS = 32;
constexpr int SCALE = 64;
constexpr int CLIENT = 128;
constexpr int RUNS = LOAD | CEILING | COMPARE;

constexpr int REGISTRY_PORT = 9800;
constexpr int GOSSIP_PORT = 7370;
constexpr int DAY_MS = 24 * 3600 * 1000;

typedef int run_command(struct rf_bench_context *context);

static const struct command {
    const char *name;
    const char *help;
    run_command *run;
    uint32_t scope;
    const struct rf_bench_micro *lookups; /* replaces `run` */
} commands[] = {
    {"load",
     "Measures the throughput and latency of a registry with match requests. Verifies each answer "
     "against a ring built from the group's members.",
     rf_bench_command_load, LOAD, nullptr},
    {"client",
     "Measures a registry as an application does, through libregfast: blocking calls from one "
     "thread and from many, submitted calls, batches, and the local copy. Each row takes -warmup "
     "and -duration. Verifies each answer against a ring built from the group's members.",
     rf_bench_command_client, CLIENT, nullptr},
    {"ceiling",
     "Measures the upper bound for this host: runs the same load against a server that answers "
     "every request with fixed bytes, without parsing it.",
     rf_bench_command_ceiling, CEILING, nullptr},
    {"compare",
     "Starts the ceiling's server, a registry with each engine, and the installed peers of each "
     "protocol, on free ports of 127.0.0.1. Measures them in interleaved rounds at each point of a "
     "grid, and reports the median round.",
     rf_bench_command_compare, COMPARE, nullptr},
    {"scale",
     "Measures what members and their changes cost three registries, and three etcd nodes with a "
     "lease and a key for each member. The members hold their leases and renew them. Starts the "
     "clusters on this host in interleaved rounds, and reports the medians and their ratios.",
     rf_bench_command_scale, SCALE, nullptr},
    {"members",
     "Adds a group of many fake members to a running registry, and answers the registry's probes "
     "for "
     "them until it is stopped. Use it to measure a registry of your own with a group of any size.",
     rf_bench_command_members, MEMBERS, nullptr},
    {"respond",
     "Runs only the ceiling's server, for load from another host. Generate the load with regfast "
     "bench load -protocol ceiling.",
     rf_bench_command_respond, RESPOND, nullptr},
    {"ring",
     "Measures how long it takes to find the owner of a key in a consistent-hash ring, without a "
     "network, and what it costs to build and to change a ring.",
     nullptr, LOOKUPS, &rf_bench_ring},
    {"local",
     "Measures regfast_local_match, the in-process lookup of libregfast, with a stable and with a "
     "changing group. Also counts its system calls and allocations.",
     nullptr, LOOKUPS, &rf_bench_local},
};

constexpr int COMMANDS_COUNT = RF_COUNTOF(commands);

static struct rf_bench_options values;
static struct rf_options_given given;
static uint64_t warmup_ms, duration_ms;
static const char *rates;
static bool has_registries, has_engine;

static const char *const io_choices[] = {"uring", "epoll", nullptr};

static const struct rf_option table[] = {
    {"registries", "HOST:PORT",
     "Client address of the registry. Only the first of a list is measured. Also set by "
     "REGFAST_REGISTRIES.",
     RF_OPTION_HOST_PORTS, .short_name = "s", .is_given = &has_registries,
     .port_default = REGISTRY_PORT, .scope = LOAD | CLIENT, .default_value = "127.0.0.1:9800",
     .text = &values.load.server},
    {"ca", "FILE",
     "Connect with TLS, and verify the registry's certificate with this CA. Also set by "
     "REGFAST_CA.",
     RF_OPTION_TEXT, .scope = LOAD | CLIENT, .text = &values.access.ca_file},
    {"token-file", "FILE",
     "Send the token in this file. It needs the grant read for the group. Also set by "
     "REGFAST_TOKEN_FILE.",
     RF_OPTION_TEXT, .scope = LOAD | CLIENT, .text = &values.access.token_file},
    {"server-name", "NAME",
     "Name that the certificate must have, as for regfast. Also set by REGFAST_SERVER_NAME.",
     RF_OPTION_TEXT, .scope = LOAD | CLIENT, .text = &values.access.server_name},
    {"protocol", "NAME",
     "Kind of server: registry (binary protocol), registry-grpc or registry-http; ceiling for "
     "regfast bench respond; redis, memcached, grpc-go or nginx, as regfast bench compare starts "
     "them.",
     RF_OPTION_CHOICE, .choices = rf_bench_protocol_names, .scope = LOAD,
     .default_value = "registry", .number32 = &values.workload.protocol},
    {"pid", "PID", "Process of the server on this host, whose CPU time is then measured too.",
     RF_OPTION_NUMBER, .min = 1, .max = INT32_MAX, .scope = LOAD, .number32 = &values.pid},
    {"listen", "HOST:PORT", "Address to listen on. Port 0 takes any free port and prints it.",
     RF_OPTION_BIND, .scope = RESPOND, .default_value = "127.0.0.1:0", .text = &values.listen},
    {"connections", "N", "Total number of connections.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_BENCH_CONNECTIONS_MAX, .scope = LOAD | CEILING | RESPOND, .default_value = "8",
     .number32 = &values.load.connections},
    {"depth", "N", "Requests in flight on each connection; with -rate, the maximum.",
     RF_OPTION_NUMBER, .min = 1, .max = RF_BENCH_DEPTH_MAX, .scope = LOAD | CEILING,
     .default_value = "64", .number32 = &values.load.depth},
    {"threads", "N", "Threads that send requests. They share the connections.", RF_OPTION_NUMBER,
     .min = 1, .max = RF_BENCH_THREADS_MAX, .scope = RUNS, .default_value = "1",
     .number32 = &values.load.threads},
    {"callers", "N", "Threads that call regfast_match on one shared client.", RF_OPTION_NUMBER,
     .min = 2, .max = RF_BENCH_THREADS_MAX, .scope = CLIENT, .default_value = "64",
     .number32 = &values.callers},
    {"in-flight", "N", "Calls of regfast_submit_match that one thread keeps in flight.",
     RF_OPTION_NUMBER, .min = 1, .max = REGFAST_SUBMITTED_MAX, .scope = CLIENT,
     .default_value = "256", .number32 = &values.in_flight},
    {"batch", "N", "Keys in each call of regfast_match_many.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_WIRE_KEYS_MAX, .scope = CLIENT, .default_value = "256", .number32 = &values.batch},
    {"group", "GROUP", "The group that all requests name, or that the fake members join.",
     RF_OPTION_TEXT, .scope = RUNS | MEMBERS | CLIENT, .default_value = "web",
     .text = &values.workload.group},
    {"groups", "N",
     "Spread the keys over this many groups, named GROUP-00000 and up, which must all have the "
     "same "
     "members. Not for gRPC.",
     RF_OPTION_NUMBER, .min = 1, .max = RF_BENCH_GROUPS_MAX, .scope = RUNS, .default_value = "1",
     .number32 = &values.workload.groups_count},
    {"keys", "N", "Number of distinct keys, of 16 bytes each.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_BENCH_KEYS_MAX, .scope = RUNS | CLIENT, .default_value = "10000",
     .number32 = &values.workload.keys_count},
    {"distribution", "NAME",
     "Key distribution: uniform, or zipf:EXPONENT, where key i is drawn in proportion to 1 / "
     "i^EXPONENT. zipf means zipf:0.99.",
     RF_OPTION_TEXT, .scope = RUNS | CLIENT, .default_value = "uniform",
     .text = &values.distribution},
    {"match-many", "K", "Keys in each request.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_WIRE_KEYS_MAX, .scope = RUNS | RESPOND, .default_value = "1",
     .number32 = &values.workload.keys_per_request},
    {"zone", "ZONE", "Look up each key among the members of this zone.", RF_OPTION_TEXT,
     .scope = LOAD, .text = &values.workload.zone},
    {"spread", nullptr, "Let the registry spread hot keys. -distribution zipf has such keys.",
     RF_OPTION_FLAG, .scope = LOAD, .flag = &values.workload.spread},
    {"rate", "R,...",
     "Open loop: total requests per second, on a fixed schedule. Latency counts from the scheduled "
     "time. Several rates are measured in turn, and -plot draws the latency over them. 0 selects a "
     "closed loop, where each reply triggers the next request.",
     RF_OPTION_TEXT, .scope = RUNS, .default_value = "0", .text = &rates},
    {"warmup", "DURATION", "Time under load before the measurement begins.", RF_OPTION_DURATION,
     .max = DAY_MS, .scope = RUNS | CLIENT, .default_value = "500ms", .number = &warmup_ms},
    {"duration", "DURATION", "Length of the measurement.", RF_OPTION_DURATION, .min = 1,
     .max = DAY_MS, .scope = RUNS | CLIENT, .default_value = "2s", .number = &duration_ms},
    {"io", "ENGINE",
     "I/O engine of the load generator and of the ceiling's server: uring or epoll. Default: "
     "uring, if the system allows it.",
     RF_OPTION_CHOICE, .choices = io_choices, .scope = LOAD | CEILING | RESPOND,
     .is_given = &has_engine, .number32 = &values.load.engine},
    {"busy-poll", nullptr, "Spin instead of waiting for the kernel.", RF_OPTION_FLAG,
     .scope = RUNS | RESPOND, .flag = &values.load.busy_poll},
    {"cpu", "LIST",
     "CPUs for the load generator's threads, such as 1 or 1,3; none for any CPU. Default: any CPU "
     "that a server started here does not use.",
     RF_OPTION_TEXT, .scope = RUNS, .text = &values.cpu},
    {"server-cpu", "CPU",
     "CPU for the server that is started here; none for any CPU. Default: 0, if there are two "
     "CPUs.",
     RF_OPTION_TEXT, .scope = CEILING | COMPARE | RESPOND, .text = &values.server_cpu},
    {"grid", "CxD,...",
     "Points to measure, each CONNECTIONSxDEPTH. Default: 1x1,8x1,8x16,8x64,64x64,8x256, or 8x1024 "
     "with -rate.",
     RF_OPTION_TEXT, .scope = COMPARE, .text = &values.grid},
    {"rounds", "N", "Rounds at each point. The median is reported, so use an odd number.",
     RF_OPTION_NUMBER, .min = 1, .max = 101, .scope = COMPARE, .default_value = "5",
     .number32 = &values.rounds},
    {"registry", "PATH", "Path of the registry program. Default: the one next to regfast.",
     RF_OPTION_TEXT, .scope = COMPARE, .text = &values.registry},
    {"registry-args", "ARGUMENTS", "Extra arguments for the registry, separated by spaces.",
     RF_OPTION_TEXT, .scope = COMPARE, .text = &values.registry_arguments},
    {"baseline", "PATH",
     "Another registry program, such as an older version, to measure in the same rounds with "
     "each protocol.",
     RF_OPTION_TEXT, .scope = COMPARE, .text = &values.baseline},
    {"protocols", "LIST",
     "Protocols to measure, separated by commas: binary (compared with valkey or redis, and "
     "memcached), grpc "
     "(grpc-go), http (nginx).",
     RF_OPTION_TEXT, .scope = COMPARE, .default_value = "binary", .text = &values.protocols},
    {"tls", nullptr,
     "Also measure the registry with TLS and a token, and nginx with the same certificate.",
     RF_OPTION_FLAG, .scope = COMPARE, .flag = &values.tls},
    {"peers", nullptr, "Measure the peers too. -peers=false leaves them out.", RF_OPTION_FLAG,
     .scope = COMPARE, .default_value = "true", .flag = &values.peers},
    {"members", "N", "Number of members in each group.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_BENCH_MEMBERS_MAX, .scope = COMPARE | MEMBERS, .default_value = "100",
     .number32 = &values.members.members_count},
    {"weight", "N", "Weight of each member: its points in the ring.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_REPLICAS_MAX, .scope = COMPARE | MEMBERS, .default_value = "1000",
     .number32 = &values.members.replicas},
    {"gossip", "HOST:PORT", "The registry's gossip address.", RF_OPTION_HOST_PORT,
     .port_default = GOSSIP_PORT, .scope = MEMBERS, .default_value = "127.0.0.1:7370",
     .text = &values.members.registry},
    {"churn", "DURATION",
     "Interval at which one member leaves or rejoins. 0 keeps the group stable.",
     RF_OPTION_DURATION, .max = 3600000, .scope = MEMBERS, .default_value = "0",
     .number32 = &values.churn_ms},
    {"idle", "N",
     "Measure each server's memory with this many open connections, after one request on each. "
     "load needs -pid for this.",
     RF_OPTION_NUMBER, .max = RF_BENCH_IDLE_MAX, .scope = LOAD | COMPARE, .default_value = "0",
     .number32 = &values.idle},
    {"quick", nullptr, "Use small groups and few rounds, as a smoke test.", RF_OPTION_FLAG,
     .scope = LOOKUPS, .flag = &values.quick},
    {"request-size", "BYTES", "Size of each request.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_WIRE_REQUEST_SIZE_MAX, .scope = RESPOND, .default_value = "32",
     .number32 = &values.request_size},
    {"check", nullptr,
     "Verify each answer against a locally built ring. -check=false disables this.", RF_OPTION_FLAG,
     .scope = RUNS | CLIENT, .default_value = "true", .flag = &values.check},
    {"seed", "N", "Seed for the order of the keys.", RF_OPTION_NUMBER, .max = UINT64_MAX,
     .scope = RUNS | CLIENT, .default_value = "1", .number = &values.workload.seed},
    {"json", nullptr, "Print JSON.", RF_OPTION_FLAG, .scope = RUNS | LOOKUPS | CLIENT,
     .flag = &values.json},
    {"csv", nullptr, "Print comma-separated values.", RF_OPTION_FLAG, .scope = RUNS | CLIENT,
     .flag = &values.csv},
    {"plot", "FILE", "Also plot the results as SVG. Needs gnuplot.", RF_OPTION_TEXT, .scope = RUNS,
     .text = &values.plot},
    {"help", nullptr, "Print this help.", RF_OPTION_FLAG, .short_name = "h", .flag = &values.help},
    {"version", nullptr, "Print the program's version.", RF_OPTION_FLAG, .flag = &values.version},
};

/* A table of its own, because the same names have other ranges and defaults here. */
static const struct rf_option scale_table[] = {
    {"rows", "LIST",
     "Rows to measure, separated by commas: propagation, registration, change, memory, rest, disk, "
     "join, "
     "watchers. Default: all.",
     RF_OPTION_TEXT, .text = &values.rows},
    {"members", "N", "Members in the cluster during all rows but change.", RF_OPTION_NUMBER,
     .min = 1, .max = 2000000, .default_value = "100000", .number32 = &values.scale.members},
    {"groups", "N", "Groups that those members are spread over.", RF_OPTION_NUMBER, .min = 1,
     .max = RF_BENCH_GROUPS_MAX, .default_value = "1000", .number32 = &values.scale.groups},
    {"members-per-connection", "N", "Members whose leases share a connection.", RF_OPTION_NUMBER,
     .min = 1, .max = 256, .default_value = "6", .number32 = &values.scale.members_per_connection},
    {"renewal", "DURATION",
     "Interval at which each member renews its lease, whose TTL is 30s. Default: as in the "
     "libraries, 5s for regfast and 10s for etcd.",
     RF_OPTION_DURATION, .min = 10, .max = 25000, .number32 = &values.scale.renewal_ms},
    {"matched-members", "N", "Size of the group in the row change.", RF_OPTION_NUMBER, .min = 2,
     .max = 60000, .default_value = "10000", .number32 = &values.scale.matched_members},
    {"watchers", "N", "Watches on one node in the row watchers.", RF_OPTION_NUMBER, .min = 1,
     .max = 250000, .default_value = "10000", .number32 = &values.scale.watchers},
    {"watchers-per-connection", "N", "Watches that share a connection.", RF_OPTION_NUMBER, .min = 1,
     .max = 256, .default_value = "4", .number32 = &values.scale.watchers_per_connection},
    {"duration", "DURATION",
     "Length of the rows rest and propagation; disk takes eight times as long. The pauses between "
     "rows are fractions of it.",
     RF_OPTION_DURATION, .min = 1, .max = RF_BENCH_SCALE_DURATION_MS_MAX, .default_value = "8s",
     .number32 = &values.scale.duration_ms},
    {"rounds", "N", "Rounds for each system. The median is reported, so use an odd number.",
     RF_OPTION_NUMBER, .min = 1, .max = RF_BENCH_SCALE_ROUNDS_MAX, .default_value = "5",
     .number32 = &values.rounds},
    {"peers", nullptr, "Measure etcd too. -peers=false leaves it out.", RF_OPTION_FLAG,
     .default_value = "true", .flag = &values.peers},
    {"registry", "PATH", "Path of the registry program. Default: the one next to regfast.",
     RF_OPTION_TEXT, .text = &values.registry},
    {"baseline", "PATH",
     "Another registry program, such as an older version, to measure in the same rounds.",
     RF_OPTION_TEXT, .text = &values.baseline},
    {"etcd-store", nullptr,
     "Start three more etcd nodes, in which the registries keep their leases.", RF_OPTION_FLAG,
     .flag = &values.scale.has_store},
    {"registry-args", "ARGUMENTS", "Extra arguments for the registries, separated by spaces.",
     RF_OPTION_TEXT, .text = &values.registry_arguments},
    {"data-dir", "DIR",
     "Where the nodes keep their data during a round. On a disk, etcd waits for each write.",
     RF_OPTION_TEXT, .default_value = "/dev/shm", .text = &values.scale.data_dir},
    {"json", nullptr, "Print JSON.", RF_OPTION_FLAG, .flag = &values.json},
    {"plot", "FILE", "Also plot the rounds as SVG. Needs gnuplot.", RF_OPTION_TEXT,
     .text = &values.plot},
    {"help", nullptr, "Print this help.", RF_OPTION_FLAG, .short_name = "h", .flag = &values.help},
    {"version", nullptr, "Print the program's version.", RF_OPTION_FLAG, .flag = &values.version},
};

static struct rf_options options = {table, RF_COUNTOF(table)};

/* ---- validation beyond the option table ---- */

/* Accepts only digits and a decimal point. Returns -1 for anything else. */
static double parse_decimal(const char *text)
{
    char *end;
    const double number = strtod(text, &end);
    return end != text && *end == '\0' && strspn(text, "0123456789.") == strlen(text) ? number : -1;
}

static int parse_distribution(const char *text, double *ret_exponent, struct rf_error *err)
{
    static const double usual = 0.99; /* YCSB's: "Benchmarking Cloud Serving Systems", 2010 */
    if (strcmp(text, "uniform") == 0) {
        *ret_exponent = 0;
        return 0;
    }
    if (strcmp(text, "zipf") == 0) {
        *ret_exponent = usual;
        return 0;
    }
    const double exponent = strncmp(text, "zipf:", 5) == 0 ? parse_decimal(text + 5) : -1;
    if (!(exponent > 0 && exponent <= 10)) {
        return rf_error_set(err, -EINVAL,
                            "option -distribution: '%.40s': expected uniform, zipf or "
                            "zipf:EXPONENT, with an exponent above 0 and at most 10",
                            text);
    }
    *ret_exponent = exponent;
    return 0;
}

/* Parses the option `name`: numbers up to `max`, separated by commas. Returns their count. */
static int parse_numbers(const char *name, const char *text, uint64_t max, uint64_t *ret_numbers,
                         int count_max, struct rf_error *err)
{
    int count = 0;
    for (const char *at = text; at != nullptr; count++) {
        if (count == count_max) {
            return rf_error_set(err, -EINVAL, "option -%s: at most %d values are allowed", name,
                                count_max);
        }
        char one[24];
        size_t size = strcspn(at, ",");
        snprintf(one, sizeof(one), "%.*s", (int)MIN(size, 20), at);
        int code = rf_options_parse_number(name, one, 0, max, &ret_numbers[count], err);
        if (code < 0) {
            return code;
        }
        at = at[size] == ',' ? at + size + 1 : nullptr;
    }
    return count;
}

static int parse_cpus(const char *text, struct rf_error *err)
{
    uint64_t cpus[RF_BENCH_CPUS_MAX] = {};
    const int count = parse_numbers("cpu", text, CPU_SETSIZE - 1, cpus, RF_BENCH_CPUS_MAX, err);
    for (int i = 0; i < count; i++) {
        values.load.cpus[values.load.cpus_count++] = (uint32_t)cpus[i];
    }
    return count < 0 ? count : 0;
}

static int parse_rates(struct rf_error *err)
{
    const int count =
        parse_numbers("rate", rates, RF_BENCH_RATE_MAX, values.rates, RF_BENCH_RATES_MAX, err);
    if (count < 0) {
        return count;
    }
    values.rates_count = (size_t)count;
    return 0;
}

static int check_lookup_options(const struct rf_bench_workload_config *workload,
                                struct rf_error *err)
{
    if (workload->zone != nullptr && workload->zone[0] == '\0') {
        return rf_error_set(err, -EINVAL, "option -zone is empty; name a zone, or leave it out");
    }
    if (rf_bench_has_options(workload) &&
        (!rf_bench_is_registry(workload->protocol) || workload->keys_per_request > 1)) {
        return rf_error_set(
            err, -EINVAL, "options -zone and -spread are only for a registry, without -match-many");
    }
    return 0;
}

/* Containers commonly forbid io_uring. */
static enum rf_bench_engine choose_engine(void)
{
    struct rf_bench_io *io;
    const int code = rf_bench_io_new(RF_BENCH_URING, 1, false, &io, nullptr);
    if (code < 0) {
        fprintf(stderr, "regfast bench: using epoll, because io_uring is unavailable: %s\n",
                rf_strerror(code));
        return RF_BENCH_EPOLL;
    }
    rf_bench_io_free(io);
    return RF_BENCH_URING;
}

/* Gives the server and the generator separate CPUs, if we start both and have two CPUs. */
static int set_cpus(uint32_t scope, struct rf_error *err)
{
    cpu_set_t usable;
    bool has_two = sched_getaffinity(0, sizeof(usable), &usable) == 0 && CPU_ISSET(0, &usable) &&
                   CPU_ISSET(1, &usable);
    bool is_placed = (scope & (CEILING | COMPARE)) != 0 && has_two;
    values.server_cpu_number = is_placed ? 0 : RF_BENCH_NO_CPU;
    if (values.server_cpu != nullptr && strcmp(values.server_cpu, "none") == 0) {
        values.server_cpu_number = RF_BENCH_NO_CPU;
    } else if (values.server_cpu != nullptr) {
        uint64_t cpu;
        int code =
            rf_options_parse_number("server-cpu", values.server_cpu, 0, CPU_SETSIZE - 1, &cpu, err);
        if (code < 0) {
            return code;
        }
        values.server_cpu_number = (int)cpu;
    }
    if (values.cpu != nullptr) {
        return strcmp(values.cpu, "none") == 0 ? 0 : parse_cpus(values.cpu, err);
    }
    for (uint32_t cpu = 0;
         is_placed && cpu < CPU_SETSIZE && values.load.cpus_count < values.load.threads; cpu++) {
        if (CPU_ISSET(cpu, &usable) && (int)cpu != values.server_cpu_number) {
            values.load.cpus[values.load.cpus_count++] = cpu;
        }
    }
    return 0;
}

/* Adds the default port to the command's address. */
static int complete_address(uint32_t scope, struct rf_error *err)
{
    static char text[RF_HOST_PORT_TEXT_SIZE];
    struct rf_host_port parsed;
    const bool is_gossip = scope == MEMBERS;
    const char **address = is_gossip ? &values.members.registry : &values.load.server;
    const char *variable = getenv("REGFAST_REGISTRIES");
    if ((scope & (LOAD | CLIENT)) != 0 && !has_registries && variable != nullptr &&
        variable[0] != '\0') {
        *address = variable;
    }
    snprintf(text, sizeof(text), "%.*s", (int)strcspn(*address, ", "), *address);
    int code = rf_host_port_parse(text, is_gossip ? GOSSIP_PORT : REGISTRY_PORT, &parsed, err);
    if (code == 0) {
        *address = rf_host_port_format(&parsed, text);
    }
    return code;
}

static int check_values(uint32_t scope, struct rf_error *err)
{
    values.load.warmup_ns = warmup_ms * RF_MS;
    values.load.duration_ns = duration_ms * RF_MS;
    int code = parse_distribution(values.distribution, &values.workload.zipf_exponent, err);
    if (code == 0) {
        code = parse_rates(err);
    }
    if (code == 0) {
        code = check_lookup_options(&values.workload, err);
    }
    if (code == 0) {
        code = set_cpus(scope, err);
    }
    if (code == 0) {
        code = complete_address(scope, err);
    }
    if (code == 0 && values.json && values.csv) {
        code = rf_error_set(err, -EINVAL, "options -json and -csv cannot be used together");
    }
    if (code == 0 && scope == LOAD && values.idle > 0 && values.pid == 0) {
        code = rf_error_set(err, -EINVAL, "option -idle needs the server's process; add -pid");
    }
    if (code == 0 && values.pid != 0 && rf_bench_cpu_ns((pid_t)values.pid) == 0) {
        code = rf_error_set(err, -EINVAL, "option -pid: there is no process %u on this host",
                            values.pid);
    }
    return code;
}

/* ---- command line ---- */

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return nullptr;
}

static void print_help(const struct command *command)
{
    printf("usage: regfast bench %s [OPTION]...\n\n", command->name);
    rf_options_print_text(command->help, 0, stdout);
    if (command->lookups != nullptr) {
        printf("\nRows:\n%s", command->lookups->rows);
    }
    printf("\nOptions:\n");
    rf_options_print(&options, command->scope, stdout);
    printf("\n");
    rf_options_print_text("Exit status: 0 success, 1 the benchmark failed or saw errors, 2 usage "
                          "error, 4 no server answers, 130 interrupted.",
                          0, stdout);
}

static int fail_usage(const char *text)
{
    fprintf(stderr, "regfast bench: %s\n", text);
    return RF_BENCH_USAGE;
}

/* Raises the open file limit for the connections, if permitted. */
static void raise_descriptors(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit); /* a shortage is reported when connecting */
    }
}

/* Starts a report with the command line, so that the run can be repeated. */
static json_t *new_report(int argc, char **argv)
{
    char text[1024] = "regfast bench";
    size_t used = strlen(text);
    for (int i = 1; i < argc && used < sizeof(text); i++) {
        used += (size_t)snprintf(text + used, sizeof(text) - used, " %s", argv[i]);
    }
    return json_pack("{s:s, s:s, s:o}", "version", RF_VERSION, "command",
                     rf_bench_plain_text(text, text, sizeof(text)), "environment",
                     rf_bench_environment_json());
}

static int run(const struct command *command, struct rf_bench_context *context)
{
    struct rf_error err = {};
    if (command->scope != SCALE && check_values(command->scope, &err) < 0) {
        return fail_usage(err.text);
    }
    if ((command->scope & (MEMBERS | RESPOND)) == 0 && !rf_bench_can_print(&values)) {
        return RF_BENCH_FAILED;
    }
    if ((command->scope & (LOAD | CLIENT)) == 0) {
        /* These are not meant for the servers that are started here. */
        (void)unsetenv("REGFAST_CA");
        (void)unsetenv("REGFAST_SERVER_NAME");
        (void)unsetenv("REGFAST_TOKEN_FILE");
    }
    if ((command->scope & (LOAD | CEILING | RESPOND)) != 0 && !has_engine) {
        values.load.engine = choose_engine();
    }
    if ((command->scope & (LOAD | CEILING | CLIENT)) != 0) {
        rf_bench_catch_interrupt();
    }
    values.load.progress = isatty(STDERR_FILENO) ? stderr : nullptr;
    context->options = values;
    raise_descriptors();
    if (command->lookups == nullptr) {
        return command->run(context);
    }
    json_t *fields = nullptr;
    return rf_bench_micro_run(command->lookups, values.quick, &fields, &err) < 0
               ? rf_bench_fail(&err)
               : rf_bench_print(context, command->name, fields);
}

int main(int argc, char **argv)
{
    static struct rf_bench_context context = {.table = &options, .given = &given};
    struct rf_error err = {};
    rf_standard_fds_hold();
    json_set_alloc_funcs(rf_alloc, free);
    context.report = new_report(argc, argv);
    if (argc > 1 && strcmp(argv[1], "scale") == 0) {
        options = (struct rf_options){scale_table, RF_COUNTOF(scale_table)};
    }
    int count = rf_options_parse(&options, argc, argv, &given, &err);
    if (count < 0) {
        return fail_usage(err.text);
    }
    const struct command *command = count > 0 ? find_command(argv[0]) : nullptr;
    if (command == nullptr) {
        return fail_usage("no benchmark given; see regfast bench --help");
    }
    if (values.help) {
        print_help(command);
        return rf_bench_end_printing();
    }
    if (values.version) {
        printf("regfast bench %s\n", RF_VERSION);
        return rf_bench_end_printing();
    }
    if (count > 1) {
        (void)rf_error_set(&err, -EINVAL, "unexpected argument %s; see regfast bench %s --help",
                           RF_QUOTED(argv[1]), command->name);
        return fail_usage(err.text);
    }
    const struct rf_option *stray = rf_options_out_of_scope(&options, &given, command->scope);
    if (stray != nullptr) {
        (void)rf_error_set(&err, -EINVAL,
                           "option -%s does not apply to '%s'; see regfast bench %s --help",
                           stray->name, command->name, command->name);
        return fail_usage(err.text);
    }
    const int status = run(command, &context);
    if (rf_bench_is_interrupted()) {
        fprintf(stderr, "regfast bench: interrupted\n");
        return RF_BENCH_INTERRUPTED;
    }
    return status;
}
