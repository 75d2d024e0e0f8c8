/* SPDX-License-Identifier: MIT
 *
 * faulty.c - makes the mistake that its argument names: for test_reports.
 */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

int main(int argc, char *argv[])
{
    const char *mistake = argv[argc - 1];
    if (strcmp(mistake, "signed integer overflow") == 0) {
        return INT_MAX + argc;
    }
    char *volatile memory = nullptr;
    for (int i = 0; i < 10; i++) { /* a register may still point to the last block */
        memory = calloc(1, 1);
    }
    return strcmp(mistake, "heap-buffer-overflow") == 0 ? memory[argc] : 0;
}
