/* SPDX-License-Identifier: MIT
 *
 * served.c - a member that rebalances. Each line of its input stands for a request with that key:
 *
 *     served 10.0.0.1:9800,10.0.0.2:9800 web web-1 10.0.3.7:80
 *
 * Shown in regfast_served(3).
 */
#include <err.h>
#include <regfast.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    if (argc != 5) {
        errx(2, "usage: served REGISTRIES GROUP ID ADDR");
    }
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_registration *registration;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    struct regfast_register_options member = {.size = sizeof(member),
                                              .registries = argv[1],
                                              .group = argv[2],
                                              .id = argv[3],
                                              .addr = argv[4],
                                              .lease = &lease};
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, argv[2], &member.rebalance_watch, error, sizeof(error)) < 0 ||
        regfast_register(&member, &registration, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    char key[1024];
    int reported = 0;
    while (fgets(key, sizeof(key), stdin) != NULL) {
        const int code = regfast_served(registration, key, strcspn(key, "\r\n"), 1);
        if (code < 0 && code != reported) {
            warnx("the load is not reported: %s", regfast_strerror(code));
        }
        reported = code;
    }
    size_t size;
    const int percent = regfast_largest_key(registration, key, &size);
    if (percent > 0) {
        warnx("the largest key, %s, had %d %% of the load", key, percent);
    }
    const int code = regfast_leave(registration, 5000, error, sizeof(error));
    regfast_registration_free(registration);
    regfast_close(client);
    if (code < 0) {
        errx(1, "%s", error);
    }
    return 0;
}
