/* SPDX-License-Identifier: MIT */
#include "bench/scene/web_peers.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/program/neighbour.h"

/* Where Debian's packages have the source of Go libraries: nothing is downloaded. */
#define GO_PATH "/usr/share/gocode"

enum { FOLDER_SIZE = 1024 };

/* NULL: not installed. The PATH of most users lacks sbin. */
static const char *find_nginx(void)
{
    static const char usual[] = "/usr/sbin/nginx";
    return rf_bench_is_in_path("nginx") ? "nginx" : access(usual, X_OK) == 0 ? usual : NULL;
}

bool rf_bench_web_peer_is_installed(enum rf_bench_protocol protocol)
{
    if (protocol == RF_BENCH_NGINX) {
        return find_nginx() != NULL;
    }
    return rf_bench_is_in_path("go") && access(GO_PATH "/src/google.golang.org/grpc", R_OK) == 0;
}

static int start_grpc_go(struct rf_bench_target *target, const char *folder, int cpu,
                         struct rf_error *err)
{
    static const char go_path[] = "GOPATH=" GO_PATH;
    char source[PATH_MAX];
    char program[PATH_MAX];
    rf_neighbour_path("grpc_peer.go", source, sizeof(source));
    (void)snprintf(program, sizeof(program), "%s/grpc_peer", folder);
    const char *const build[] = {"env", "GO111MODULE=off", go_path, "go", "build",
                                 "-o",  program,           source,  NULL};
    int code = rf_bench_process_run(build, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "go build");
    }
    const struct rf_bench_member *member = &rf_bench_ceiling_member;
    const char *const argv[] = {"env", "GOMAXPROCS=1", program, member->id, member->addr, NULL};
    code = rf_bench_process_start(&target->process, argv, cpu, err);
    return code < 0 ? code
                    : rf_bench_process_wait_value(&target->process, "addr", target->server,
                                                  sizeof(target->server), err);
}

static void print_nginx_config(FILE *file, const char *server, uint32_t connections)
{
    /* nginx closes idle connections when less than a sixteenth of its places is free. It fills all
     * places at its start, so many more would count against its memory. */
    const uint32_t places = connections + connections / 14 + 64;
    (void)fprintf(file,
                  "daemon off; master_process off; pid pid; error_log stderr;\n"
                  "events { worker_connections %u; }\n"
                  "http {\n"
                  "  access_log off; keepalive_requests 2000000000; keepalive_timeout 1h;\n"
                  "  client_body_temp_path a; proxy_temp_path b; fastcgi_temp_path c;\n"
                  "  uwsgi_temp_path d; scgi_temp_path e; default_type application/json;\n"
                  "  server { listen %s; return 200 '" RF_BENCH_JSON_ANSWER "'; }\n"
                  "}\n",
                  places, server, rf_bench_ceiling_member.id, rf_bench_ceiling_member.addr);
}

static int start_nginx(struct rf_bench_target *target, const char *folder, uint32_t connections,
                       int cpu, struct rf_error *err)
{
    int port = rf_bench_free_port(err);
    if (port < 0) {
        return port;
    }
    (void)snprintf(target->server, sizeof(target->server), "127.0.0.1:%d", port);
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/nginx.conf", folder);
    FILE *file = fopen(path, "we");
    if (file != NULL) {
        print_nginx_config(file, target->server, connections);
    }
    if (file == NULL || fclose(file) != 0) {
        return rf_error_set(err, -errno, "%s: %s", path, rf_strerror(-errno));
    }
    const char *const argv[] = {find_nginx(), "-p", folder, "-c", "nginx.conf", NULL};
    int code = rf_bench_process_start(&target->process, argv, cpu, err);
    return code < 0 ? code : rf_bench_process_wait_server(&target->process, target->server, err);
}

static int start_in(struct rf_bench_target *target, const char *folder, uint32_t connections,
                    int cpu, struct rf_error *err)
{
    int code = target->workload.config.protocol == RF_BENCH_NGINX
                   ? start_nginx(target, folder, connections, cpu, err)
                   : start_grpc_go(target, folder, cpu, err);
    if (code == 0) {
        code = rf_bench_target_prepare(target, true, err);
    }
    /* nginx listens before it has written all its files: only an answer shows that it is done. */
    int fd = code < 0 ? code : rf_bench_target_ask(target, 0, err);
    if (fd < 0) {
        return fd;
    }
    (void)close(fd);
    return 0;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

int rf_bench_web_peer_start(struct rf_bench_target *target, uint32_t connections, int cpu,
                            struct rf_error *err)
{
    const char *parent = getenv("TMPDIR");
    char folder[FOLDER_SIZE];
    (void)snprintf(folder, sizeof(folder), "%s/regfast-bench-XXXXXX",
                   parent != NULL && *parent != '\0' ? parent : P_tmpdir);
    if (mkdtemp(folder) == NULL) {
        return rf_error_set(err, -errno, "%.160s: %s; name another folder by TMPDIR", folder,
                            rf_strerror(-errno));
    }
    int code = start_in(target, folder, connections, cpu, err);
    /* A peer that runs needs no file. So a run that is interrupted later leaves nothing behind. */
    (void)nftw(folder, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
    const char *name = rf_bench_protocol_name(target->workload.config.protocol);
    return code < 0 ? rf_error_prefix(err, code, "%s", name) : 0;
}
