/* SPDX-License-Identifier: MIT
 *
 * For measure_load.py: looks up the keys on standard input in the group "web" of a registry, and
 * prints the nanoseconds of a plain lookup and of one that spreads, in interleaved rounds.
 */
#include <regfast.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { KEYS_MAX = 1000000, ROUNDS = 21 };

static char keys[KEYS_MAX][16];
static size_t count;

static double measure(struct regfast_reader *reader, const struct regfast_match_options *options)
{
    struct regfast_choice choice;
    const size_t size = strlen(keys[0]); /* all have the same */
    const clock_t start = clock();
    int code = 0;
    for (size_t i = 0; i < count; i++) {
        code |= options != NULL ? regfast_local_match_with(reader, keys[i], size, options, &choice)
                                : regfast_local_match(reader, keys[i], size, &choice.member);
    }
    return code < 0 ? -1 : 1e9 * (double)(clock() - start) / CLOCKS_PER_SEC / (double)count;
}

int main(int argc, char **argv)
{
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_reader *reader;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (argc != 2 || regfast_open(argv[1], &options, &client, NULL, 0) < 0 ||
        regfast_watch(client, "web", &watch, NULL, 0) < 0 ||
        regfast_watch_wait(watch, 0, 10000, NULL, 0) < 0 ||
        regfast_reader_new(watch, &reader, NULL, 0) < 0) {
        return 1;
    }
    while (count < KEYS_MAX && scanf("%15s", keys[count]) == 1) {
        count++;
    }
    (void)measure(reader, NULL);
    sleep(2); /* the copy gets its table */
    for (int round = 0; round < ROUNDS; round++) {
        printf("%f ", measure(reader, NULL));
        printf("%f\n",
               measure(reader, &(struct regfast_match_options){
                                   .size = sizeof(struct regfast_match_options), .spread = 1}));
    }
    return 0;
}
