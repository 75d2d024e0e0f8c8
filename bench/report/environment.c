/* SPDX-License-Identifier: MIT */
#include "bench/report/environment.h"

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
    if (file == NULL) {
        return false;
    }
    const size_t used = fread(ret_text, 1, size - 1, file);
    ret_text[used] = '\0';
    (void)fclose(file); /* only read */
    return used > 0;
}

/* Keeps `cpu` as it is on architectures whose cpuinfo names no model. */
static void read_cpu_model(struct rf_bench_environment *env)
{
    char text[4096]; /* the model is among the first lines */
    char *line =
        rf_bench_read_text("/proc/cpuinfo", text, sizeof(text)) ? strstr(text, "model name") : NULL;
    char *model = line != NULL ? strstr(line, ": ") : NULL;
    if (model != NULL) {
        model[strcspn(model, "\n")] = '\0';
        (void)rf_bench_plain_text(model + 2, env->cpu, sizeof(env->cpu));
    }
}

void rf_bench_environment_read(struct rf_bench_environment *env)
{
    const long online = sysconf(_SC_NPROCESSORS_ONLN);
    *env = (struct rf_bench_environment){
        .cpus_online = online < 1 ? 1 : (unsigned)online,
        .flags = BENCH_FLAGS, /* both macros come from CMakeLists.txt */
        .is_optimized = BENCH_IS_OPTIMIZED,
    };
#if defined(__clang__)
    env->compiler = "clang " __clang_version__;
#else
    env->compiler = "gcc " __VERSION__;
#endif
    struct utsname names = {0};
    (void)uname(&names); /* fails only for a bad pointer */
    (void)snprintf(env->kernel, sizeof(env->kernel), "%.32s %.80s", names.sysname, names.release);
    (void)snprintf(env->cpu, sizeof(env->cpu), "%.32s CPU", names.machine);
    read_cpu_model(env);
    if (getloadavg(&env->load_average, 1) != 1) {
        env->load_average = -1;
    }
}

void rf_bench_environment_print(const struct rf_bench_environment *env, FILE *out)
{
    (void)fprintf(out, "host     %s, %u CPUs, %s\n", env->cpu, env->cpus_online, env->kernel);
    (void)fprintf(out, "build    regfast %s, %s, %s\n", RF_VERSION, env->compiler, env->flags);
    if (env->load_average >= 0) {
        (void)fprintf(out, "load     %.2f in the minute before\n", env->load_average);
    }
    if (!env->is_optimized) {
        (void)fprintf(out, "warning  %s\n", unoptimized);
    }
}

json_t *rf_bench_environment_json(const struct rf_bench_environment *env)
{
    /* json_pack fails if it gets NULL for "o". */
    return json_pack("{s:s, s:i, s:s, s:s, s:s, s:b, s:o, s:o}", "cpu", env->cpu, "cpus_online",
                     (int)env->cpus_online, "kernel", env->kernel, "compiler", env->compiler,
                     "flags", env->flags, "is_optimized", (int)env->is_optimized, "load_average",
                     env->load_average >= 0 ? json_real(env->load_average) : json_null(),
                     "warnings", env->is_optimized ? json_array() : json_pack("[s]", unoptimized));
}
