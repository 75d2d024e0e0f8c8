/* SPDX-License-Identifier: MIT */
#include "bench/report/environment.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

static const char unoptimized[] =
    "this build is not optimized, so its timings are not representative";

const char *rf_bench_plain_text(const char *text, char *ret_text, size_t size)
{
    size_t length = 0;
    for (; text[length] != '\0' && length + 1 < size; length++) {
        const char c = text[length];
        ret_text[length] = (char)(c >= ' ' && c <= '~' ? c : '?');
    }
    ret_text[length] = '\0';
    return ret_text;
}

bool rf_bench_read_text(const char *path, char *ret_text, size_t size)
{
    FILE *file = fopen(path, "re");
    if (file == nullptr) {
        return false;
    }
    const size_t used = fread(ret_text, 1, size - 1, file);
    ret_text[used] = '\0';
    (void)fclose(file); /* only read */
    return used > 0;
}

/* Keeps `cpu` as it is on architectures whose cpuinfo names no model. */
static void read_cpu_model(char *cpu, size_t size)
{
    char text[4096]; /* the model is among the first lines */
    char *line = rf_bench_read_text("/proc/cpuinfo", text, sizeof(text))
                     ? strstr(text, "model name")
                     : nullptr;
    char *model = line != nullptr ? strstr(line, ": ") : nullptr;
    if (model != nullptr) {
        model[strcspn(model, "\n")] = '\0';
        (void)rf_bench_plain_text(model + 2, cpu, size);
    }
}

json_t *rf_bench_environment_json(void)
{
#if defined(__clang__)
    static const char compiler[] = "clang " __clang_version__;
#else
    static const char compiler[] = "gcc " __VERSION__;
#endif
    const long online = sysconf(_SC_NPROCESSORS_ONLN);
    char cpu[128], kernel[128];
    struct utsname names = {};
    (void)uname(&names); /* fails only for a bad pointer */
    snprintf(kernel, sizeof(kernel), "%.32s %.80s", names.sysname, names.release);
    snprintf(cpu, sizeof(cpu), "%.32s CPU", names.machine);
    read_cpu_model(cpu, sizeof(cpu));
    double load_average = 0;
    const bool has_load = getloadavg(&load_average, 1) == 1;
    /* The BENCH_ macros come from CMakeLists.txt. json_pack fails if it gets NULL for "o". */
    return json_pack("{s:s, s:i, s:s, s:s, s:s, s:b, s:o, s:o}", "cpu", cpu, "cpus_online",
                     online < 1 ? 1 : (int)online, "kernel", kernel, "compiler", compiler, "flags",
                     BENCH_FLAGS, "is_optimized", (int)BENCH_IS_OPTIMIZED, "load_average",
                     has_load ? json_real(load_average) : json_null(), "warnings",
                     BENCH_IS_OPTIMIZED ? json_array() : json_pack("[s]", unoptimized));
}
