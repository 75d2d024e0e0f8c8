/* SPDX-License-Identifier: MIT
 *
 * test_network.c - libregfast in a network of its own, where packets get lost: names of which only
 * some addresses answer, and connections that a firewall has dropped. Skipped (77) where the
 * kernel allows no namespaces to this user.
 */
#include <arpa/inet.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/c/connection/client.h"
#include "client/c/regfast.h"
#include "tests/support/served_io.h"
#include "tests/support/time_limit.h"

#define INSIDE "RF_TEST_IN_NAMESPACE"

static struct served served;
static struct regfast_client *client;
static char error[REGFAST_ERROR_SIZE];

static void run(const char *command)
{
    if (system(command) != 0) {
        fail_msg("failed: %s", command);
    }
}

/* 127.0.0.11 to .13 are silent; at .19 listens another program, and at .20 the registry. */
static const char hosts[] = "127.0.0.11 silent.test\n127.0.0.12 silent.test\n"
                            "127.0.0.13 silent.test\n127.0.0.20 silent.test\n"
                            "127.0.0.19 other.test\n127.0.0.20 other.test\n";

static void make_network(void)
{
    char path[] = "/tmp/regfast-hosts-XXXXXX";
    char command[80];
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, hosts, sizeof(hosts) - 1), sizeof(hosts) - 1);
    (void)close(fd);
    snprintf(command, sizeof(command), "mount --bind %s /etc/hosts", path);
    run(command);
    (void)unlink(path); /* it stays until this program's mounts end */
    run("nft 'add table ip t; add chain ip t in { type filter hook input priority 0; };"
        " add rule ip t in ip daddr 127.0.0.11-127.0.0.13 drop'");
}

static int begin(void **)
{
    make_network();
    served_begin(&served, "127.0.0.20:0");
    return 0;
}

static int end(void **)
{
    served_stop(&served);
    return 0;
}

/* Uses the registry's port. The addresses are not shuffled, so the good one is tried last. */
static void open_client(const char *host)
{
    const struct regfast_options options = {.size = sizeof(options), .in_order = 1};
    char registry[40];
    snprintf(registry, sizeof(registry), "%s%s", host, strchr(served.addr, ':'));
    assert_int_equal(regfast_open(registry, &options, &client, error, sizeof(error)), 0);
}

/* Asks once, and returns how long that took. */
static uint64_t ask_ms(void)
{
    struct regfast_owner owner;
    uint64_t begin_ms = served_now_ms();
    if (regfast_match(client, "web", "k", 1, &owner, error, sizeof(error)) < 0) {
        fail_msg("%s", error);
    }
    return served_now_ms() - begin_ms;
}

static void name_with_three_silent_addresses_is_reached_and_the_good_one_remembered(void **)
{
    open_client("silent.test");
    uint64_t first_ms = ask_ms();
    served_stop(&served);
    served_begin(&served, served.addr);
    uint64_t second_ms = ask_ms();
    printf("first call: %llu ms; after a restart: %llu ms\n", (unsigned long long)first_ms,
           (unsigned long long)second_ms);
    assert_in_time(second_ms < first_ms);
    regfast_close(client);
}

/* A web server: answers everything with an error. Returns its process. */
static pid_t start_web_server(void)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)atoi(strchr(served.addr, ':') + 1)),
        .sin_addr.s_addr = inet_addr("127.0.0.19"),
    };
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(listener, 8), 0);
    pid_t process = fork();
    while (process == 0) {
        static const char reply[] = "HTTP/1.1 400 Bad Request\r\n\r\n";
        char request[1024];
        int fd = accept(listener, nullptr, nullptr);
        while (read(fd, request, sizeof(request)) > 0) {
            (void)!write(fd, reply, sizeof(reply) - 1); /* fails if the client has gone */
        }
        (void)close(fd);
    }
    (void)close(listener);
    return process;
}

static void name_that_has_another_program_at_its_first_address_is_reached(void **)
{
    pid_t web_server = start_web_server();
    open_client("other.test");
    (void)ask_ms();
    regfast_close(client);
    (void)kill(web_server, SIGKILL);
    assert_int_equal(waitpid(web_server, nullptr, 0), web_server);
}

/* The client's connection. Returns the descriptor, and the port of this end. */
static int find_connection(unsigned *ret_port)
{
    constexpr int DESCRIPTORS_MAX = 256;
    const int registry_port = atoi(strchr(served.addr, ':') + 1);
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        struct sockaddr_in address;
        socklen_t size = sizeof(address);
        if (getpeername(fd, (struct sockaddr *)&address, &size) == 0 &&
            ntohs(address.sin_port) == registry_port &&
            getsockname(fd, (struct sockaddr *)&address, &size) == 0) {
            *ret_port = ntohs(address.sin_port);
            return fd;
        }
    }
    fail_msg("no connection to %s", served.addr);
    return -1;
}

static void connection_that_a_firewall_has_dropped_costs_half_of_the_time(void **)
{
    constexpr int IDLE_MS = 1100;
    char command[80];
    unsigned port;
    open_client("127.0.0.20");
    (void)ask_ms();
    (void)find_connection(&port);
    snprintf(command, sizeof(command), "nft add rule ip t in tcp sport %u drop", port);
    run(command);
    served_sleep_ms(IDLE_MS);
    uint64_t lost_ms = ask_ms();
    printf("call on the connection that is forgotten: %llu ms\n", (unsigned long long)lost_ms);
    assert_in_time(ask_ms() < lost_ms);
    regfast_close(client);
}

/* What the registries say of their addresses leads nowhere, as behind a port forward. */
static void calls_after_a_cut_do_not_try_what_was_discovered_first(void **)
{
    constexpr int CUTS_COUNT = 5;
    constexpr int SILENT_COUNT = 3;
    const struct regfast_options options = {.size = sizeof(options)};
    uint64_t worst_ms = 0;
    assert_int_equal(regfast_open(served.addr, &options, &client, error, sizeof(error)), 0);
    for (int i = 0; i < SILENT_COUNT; i++) {
        char text[2][32];
        snprintf(text[0], sizeof(text[0]), "r-%d", i);
        snprintf(text[1], sizeof(text[1]), "127.0.0.%d:9800", 11 + i);
        served_put(&served, "registry-group", text[0], text[1], 1000, RF_MEMBER_ALIVE);
    }
    served_publish(&served);
    while (client->registries.count != 1 + SILENT_COUNT) {
        (void)ask_ms();
    }
    for (int i = 0; i < CUTS_COUNT; i++) {
        unsigned unused;
        (void)shutdown(find_connection(&unused), SHUT_RDWR);
        uint64_t time_ms = ask_ms();
        worst_ms = MAX(time_ms, worst_ms);
    }
    printf("slowest call after a cut, with silent addresses discovered: %llu ms\n",
           (unsigned long long)worst_ms);
    assert_in_time(worst_ms < 500); /* to try one of them takes a second */
    regfast_close(client);
}

static void enter_namespace(char **argv)
{
    if (getenv(INSIDE) != nullptr) {
        return;
    }
    if (system("unshare -rnm nft list tables 2>/dev/null") != 0) {
        printf("skipped: the kernel allows no namespaces to this user, or there is no nft\n");
        exit(77);
    }
    (void)setenv(INSIDE, "1", 1);
    (void)execlp("unshare", "unshare", "-rnm", argv[0], argv[1], nullptr);
    perror("unshare");
    exit(1);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(name_with_three_silent_addresses_is_reached_and_the_good_one_remembered),
        cmocka_unit_test(name_that_has_another_program_at_its_first_address_is_reached),
        cmocka_unit_test(connection_that_a_firewall_has_dropped_costs_half_of_the_time),
        cmocka_unit_test(calls_after_a_cut_do_not_try_what_was_discovered_first),
    };
    enter_namespace(argv);
    run("ip link set lo up");
    served_choose_io(argc, argv);
    return cmocka_run_group_tests(tests, begin, end);
}
