/* SPDX-License-Identifier: MIT
 *
 * match.c - prints the owner of each key:
 *
 *   match 10.0.0.1:9800,10.0.0.2:9800 web alice bob
 *
 * Shown in regfast(3).
 */
#include <err.h>
#include <regfast.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_owner owner;
    if (argc < 4) {
        errx(2, "usage: match REGISTRIES GROUP KEY...");
    }
    if (regfast_open(argv[1], NULL, &client, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    for (int i = 3; i < argc; i++) {
        const char *key = argv[i];
        if (regfast_match(client, argv[2], key, strlen(key), &owner, error, sizeof(error)) < 0) {
            errx(1, "%s", error);
        }
        printf("%s: %s at %s\n", key, owner.id, owner.addr);
    }
    regfast_close(client);
    return 0;
}
